package kube

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/raftlease/raftlease/internal/base/input"
	"github.com/raftlease/raftlease/internal/base/wait"
)

const (
	maxAttempts = 3 // for a request that the server throttles

	// maxResponseSize leaves room for a list of 1,000 pods with 32 KiB each. A pod with sidecars has about half of that.
	maxResponseSize = 32 << 20

	// Retry-After delays a request for at most these times. Lists cause most of the load, and only a new replica depends
	// on them. Requests for one object hand over the vote of a terminating pod. An overloaded server asks for up to 32 s,
	// which is longer than a voter waits for that.
	maxListDelay   = time.Minute
	maxObjectDelay = 2 * time.Second
)

// apiClient is an HTTP client for the API server that authenticates as the pod's service account. It reads the
// token and the CA for every request, because the kubelet replaces them while the pod runs. It is safe for
// concurrent use.
type apiClient struct {
	credentialsDir string // directory of the credentials
	getenv         func(name string) string
	timeout        time.Duration // for one request
	keepAlive      time.Duration // how long an idle connection stays open; 0 disables reuse

	mu          sync.Mutex
	client      *http.Client
	ca          []byte    // the CA that client trusts
	throttledAt time.Time // when the latest Retry-After header arrived
	retryAt     time.Time // the latest time that such a header has named
}

// do sends a request for one object and returns the body of a successful response. Any other response is a
// *statusError.
func (a *apiClient) do(ctx context.Context, method, path string, in any) ([]byte, error) {
	return a.sendWithBackOff(ctx, maxObjectDelay, method, path, in)
}

// list is like do, for reading a collection.
func (a *apiClient) list(ctx context.Context, path string) ([]byte, error) {
	return a.sendWithBackOff(ctx, maxListDelay, http.MethodGet, path, nil)
}

// sendWithBackOff sends a request once the time of any Retry-After header has passed, or maxDelay after that header. Only
// status 429 is retried here, because it guarantees that the request was not executed.
func (a *apiClient) sendWithBackOff(ctx context.Context, maxDelay time.Duration, method, path string, in any) ([]byte, error) {
	for attempt := 1; ; attempt++ {
		if err := a.backOff(ctx, maxDelay); err != nil {
			return nil, err
		}
		body, err := a.send(ctx, method, path, in)
		failure, ok := errors.AsType[*statusError](err)
		if !ok || failure.retryAfter <= 0 {
			return body, err
		}
		a.mu.Lock()
		a.throttledAt = time.Now()
		if until := a.throttledAt.Add(failure.retryAfter); until.After(a.retryAt) {
			a.retryAt = until
		}
		a.mu.Unlock()
		if failure.Code != http.StatusTooManyRequests || attempt == maxAttempts {
			return nil, err
		}
	}
}

// backOff waits as sendWithBackOff describes. It returns an error at once if the deadline of ctx is earlier.
func (a *apiClient) backOff(ctx context.Context, maxDelay time.Duration) error {
	a.mu.Lock()
	delay := min(time.Until(a.retryAt), maxDelay-time.Since(a.throttledAt))
	a.mu.Unlock()
	if delay > 0 {
		if deadline, ok := ctx.Deadline(); ok && time.Until(deadline) < delay {
			return errors.New("the API server is overloaded and has asked this client to retry later")
		}
		wait.Sleep(ctx, delay)
	}
	return context.Cause(ctx)
}

// parseRetryAfter parses a Retry-After header, which holds seconds or a date.
func parseRetryAfter(header string) time.Duration {
	if seconds, err := strconv.ParseUint(header, 10, 32); err == nil {
		return min(time.Duration(seconds)*time.Second, maxListDelay)
	}
	if date, err := http.ParseTime(header); err == nil {
		return min(max(time.Until(date), 0), maxListDelay)
	}
	return 0
}

func (a *apiClient) send(ctx context.Context, method, path string, in any) ([]byte, error) {
	req, err := a.newRequest(ctx, method, path, in)
	if err != nil {
		return nil, err
	}
	client, err := a.httpClient()
	if err != nil {
		return nil, err
	}
	resp, err := client.Do(req)
	if err != nil {
		// The other pooled connections probably lead to the same dead server, and TCP takes minutes to notice.
		client.CloseIdleConnections()
		return nil, withContextCause(ctx, err)
	}
	defer resp.Body.Close()
	body, err := input.ReadAll(resp.Body, maxResponseSize)
	if err != nil {
		return nil, withContextCause(ctx, fmt.Errorf("read the response: %w", err))
	}
	if resp.StatusCode/100 == 2 {
		return body, nil
	}
	failure := &statusError{}
	if json.Unmarshal(body, failure) != nil {
		failure = &statusError{Message: fmt.Sprintf("%.200q", body)}
	}
	failure.Code, failure.retryAfter = resp.StatusCode, parseRetryAfter(resp.Header.Get("Retry-After"))
	return nil, failure
}

// withContextCause adds the cause of ctx to err if ctx has ended.
func withContextCause(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return fmt.Errorf("%w: %w", context.Cause(ctx), err)
	}
	return err
}

func (a *apiClient) newRequest(ctx context.Context, method, path string, in any) (*http.Request, error) {
	host, port := a.getenv("KUBERNETES_SERVICE_HOST"), a.getenv("KUBERNETES_SERVICE_PORT")
	if host == "" || port == "" {
		return nil, errors.New("this process does not run in a pod: KUBERNETES_SERVICE_HOST and KUBERNETES_SERVICE_PORT are not set; " +
			"elsewhere use cluster.Founders, or cluster.Alone for a single process")
	}
	token, err := a.readCredential("token")
	if err != nil {
		return nil, err
	}
	var body io.Reader
	if in != nil {
		b, err := json.Marshal(in)
		if err != nil {
			return nil, err
		}
		body = bytes.NewReader(b)
	}
	req, err := http.NewRequestWithContext(ctx, method, "https://"+net.JoinHostPort(host, port)+path, body)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
	req.Header.Set("Accept", "application/json")
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("User-Agent", "raftlease")
	return req, nil
}

// httpClient returns the shared client, and replaces it when the CA has changed.
func (a *apiClient) httpClient() (*http.Client, error) {
	ca, err := a.readCredential("ca.crt")
	if err != nil {
		return nil, err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.client != nil && bytes.Equal(ca, a.ca) {
		return a.client, nil
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(ca) {
		return nil, fmt.Errorf("%s contains no PEM certificate", filepath.Join(a.credentialsDir, "ca.crt"))
	}
	a.ca, a.client = ca, &http.Client{
		Timeout: a.timeout,
		// No proxy, whatever the environment says: the API server is inside the cluster. The transport speaks
		// HTTP/1.1, where a request that times out closes its connection; HTTP/2 would keep using a dead one.
		Transport: &http.Transport{
			TLSClientConfig:   &tls.Config{RootCAs: roots},
			DisableKeepAlives: a.keepAlive == 0, IdleConnTimeout: a.keepAlive, MaxIdleConnsPerHost: 4,
			DialContext: (&net.Dialer{Timeout: a.timeout}).DialContext, TLSHandshakeTimeout: a.timeout,
		},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	return a.client, nil
}
