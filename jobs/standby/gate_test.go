package standby

import (
	"fmt"
	"io"
	"maps"
	"mime/multipart"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/memnet"
	"github.com/raftlease/raftlease/lease"
)

func TestGate_OnlyTheHolderServes(t *testing.T) {
	inSite(t, func(s *site) {
		a, b := s.startGate("a", testWait), s.startGate("b", testWait)
		a.compete(echo("a"))
		b.compete(echo("b"))
		s.want(a.send("POST", "1"), 200, "a:1")
		s.want(b.send("POST", "2"), 200, "a:2")
		if !a.isActive() || b.isActive() {
			s.Errorf("a is active: %v, b is active: %v; want only a", a.isActive(), b.isActive())
		}
	})
}

func TestGate_ForwardsWithoutACallToTheStore(t *testing.T) {
	inSite(t, func(s *site) {
		a := s.startGate("a", testWait)
		a.compete(echo("a"))
		b := s.startGate("b", testWait)
		time.Sleep(interval / 2) // between two lookups; the requests take no virtual time
		before := b.store.reads.Load()
		for range 20 {
			s.want(b.send("POST", ""), 200, "a:")
		}
		if n := b.store.reads.Load() - before; n != 0 {
			s.Errorf("20 requests took %d reads of the store", n)
		}
	})
}

func TestGate_ForwardsTheRequestAsItWasSent(t *testing.T) {
	inSite(t, func(s *site) {
		s.startGate("a", 0).compete(func(w http.ResponseWriter, req *http.Request) {
			body, _ := io.ReadAll(req.Body)
			fmt.Fprintln(w, req.Host, req.RequestURI, req.Header["X-Forwarded-For"], req.Header["X-Forwarded-Proto"], string(body))
		})
		conn := s.startGate("b", 0).dial("PUT /x%2Fy?q=1;2 HTTP/1.1\r\nHost: shop\r\nX-Forwarded-For: user\r\n" +
			"X-Forwarded-Proto: https\r\nTransfer-Encoding: chunked\r\nConnection: close\r\n\r\n2\r\nhi\r\n0\r\n\r\n")
		got, _ := io.ReadAll(conn)
		if want := "shop /x%2Fy?q=1;2 [user, client] [https] hi\n"; !strings.HasSuffix(string(got), want) {
			s.Errorf("got %q, want the body %q", got, want)
		}
	})
}

// Each request takes half of the grace, so some are in progress whenever the holder stops.
func TestGate_OrderlyMoveFailsNoRequest(t *testing.T) {
	inSite(t, func(s *site) {
		var workingOnA, executed atomic.Int64
		a, b := s.startGate("a", testWait), s.startGate("b", testWait)
		stop := a.compete(func(http.ResponseWriter, *http.Request) {
			executed.Add(1)
			workingOnA.Add(1)
			defer workingOnA.Add(-1)
			time.Sleep(grace / 2)
		})
		b.compete(func(http.ResponseWriter, *http.Request) {
			executed.Add(1)
			if n := workingOnA.Load(); n > 0 {
				s.Errorf("b serves while a works on %d requests", n)
			}
		})
		time.AfterFunc(2*time.Second, stop)
		var requests sync.WaitGroup
		for i := range 200 {
			requests.Go(func() { s.want([]*gateReplica{a, b}[i%2].send("POST", ""), 200, "") })
			time.Sleep(50 * time.Millisecond)
		}
		requests.Wait()
		if n := executed.Load(); n != 200 || !b.isActive() {
			s.Errorf("%d of 200 requests were executed, and b is active: %v", n, b.isActive())
		}
	})
}

// No process freezes here, and every request obeys its context. A stop must not add its grace to a lease that is ending.
func TestGate_CutOffHolderStopsBeforeItsSuccessor(t *testing.T) {
	for _, stopAfter := range []time.Duration{12500 * time.Millisecond, 30 * time.Second} {
		inSite(t, func(s *site) {
			var working, admitted atomic.Int64
			a, b := s.startGate("a", 0), s.startGate("b", 0)
			stop := a.compete(func(_ http.ResponseWriter, req *http.Request) {
				if req.Context().Err() != nil {
					s.Error("a request was admitted with a context that had ended")
				}
				admitted.Add(1)
				working.Add(1)
				defer working.Add(-1)
				<-req.Context().Done()
				time.Sleep(time.Second) // less than the margin
			})
			a.store.isCut.Store(true)
			time.AfterFunc(stopAfter, stop)
			for { // the earliest possible successor
				if _, err := s.store.Acquire(s.Context(), jobName, "successor", time.Minute); err == nil {
					break
				}
				b.begin("")
				time.Sleep(100 * time.Millisecond)
			}
			if n := working.Load(); n > 0 || admitted.Load() < 100 {
				s.Errorf("the former holder was working on %d of %d requests when its successor started", n, admitted.Load())
			}
		})
	}
}

// The gate must check the grant itself, because after a freeze the timer that ends the loop's context can be late.
func TestGate_AdmitsNothingOnAnExpiredGrant(t *testing.T) {
	inSite(t, func(s *site) {
		a := s.startGate("a", 0)
		grant, err := s.store.Acquire(s.Context(), "other", "a", 5*time.Second)
		if err != nil {
			s.Fatal(err)
		}
		go a.serve(s.Context(), grant, echo("a"))
		time.Sleep(time.Second)
		s.want(a.send("POST", ""), 200, "a:")
		time.Sleep(4 * time.Second)
		s.want(a.send("POST", ""), 503, "")
		if a.isActive() {
			s.Error("the replica is active after its grant has expired")
		}
	})
}

func TestGate_StreamLastsUntilItsHolderStops(t *testing.T) {
	inSite(t, func(s *site) {
		a, b := s.startGate("a", 0), s.startGate("b", 0)
		stop := a.compete(stream)
		direct, indirect := a.begin(""), b.begin("")
		time.Sleep(2 * time.Minute)
		if len(direct)+len(indirect) > 0 {
			s.Fatal("a stream has ended by itself")
		}
		began := time.Now()
		stop()
		s.want(<-direct, 0, "begun")
		s.want(<-indirect, 0, "begun")
		s.wantElapsed(began, grace, grace)
	})
}

// Config.Grace promises the whole grace if the TTL is twice as long, whenever the last renewal was.
func TestGate_ShortTTLLeavesTheWholeGrace(t *testing.T) {
	for stopAfter := time.Duration(0); stopAfter < 2*grace; stopAfter += grace / 8 {
		inSite(t, func(s *site) {
			s.ttl = 2 * grace
			a := s.startGate("a", 0)
			stop := a.compete(stream)
			open := a.begin("")
			time.Sleep(stopAfter)
			began := time.Now()
			stop()
			s.want(<-open, 0, "begun")
			s.wantElapsed(began, grace, grace)
		})
	}
}

// Otherwise the other tests would fail on a slow machine. The request takes only real time.
func TestGate_GrantAgesOnlyInVirtualTime(t *testing.T) {
	inSite(t, func(s *site) {
		a := s.startGate("a", 0)
		a.compete(echo("a"))
		grant, err := s.store.Acquire(s.Context(), "other", "a", s.ttl)
		if err != nil {
			s.Fatal(err)
		}
		before := grant.Remaining()
		s.want(a.send("POST", ""), 200, "a:")
		if after := grant.Remaining(); after != before {
			s.Errorf("the grant had %v and then %v left at the same virtual instant", before, after)
		}
	})
}

func TestGate_InterruptedRequestDoesNotLookSuccessful(t *testing.T) {
	inSite(t, func(s *site) {
		a, b := s.startGate("a", testWait), s.startGate("b", testWait)
		stop := a.compete(func(_ http.ResponseWriter, req *http.Request) { <-req.Context().Done() })
		b.compete(func(http.ResponseWriter, *http.Request) { s.Error("a request was executed twice") })
		direct, indirect := a.begin(""), b.begin("")
		stop()
		s.want(<-direct, 0, "")
		s.want(<-indirect, 502, "")
	})
}

// To the others, a holder whose links are all cut looks like one that is frozen.
func TestGate_SilentHolder(t *testing.T) {
	for name, forwarderIsCut := range map[string]bool{"the store names a new one": false, "the store is silent too": true} {
		t.Run(name, func(t *testing.T) {
			inSite(t, func(s *site) {
				a, b, c := s.startGate("a", 0), s.startGate("b", testWait), s.startGate("c", 0)
				a.compete(stream)
				c.compete(echo("c"))
				open := b.begin("")
				s.network.SetLink("a", "gates", memnet.Link{Cut: true})
				a.store.isCut.Store(true)
				b.store.isCut.Store(forwarderIsCut)
				began, unsent := time.Now(), b.begin("unsent")
				s.want(<-open, 0, "begun")
				s.wantElapsed(began, 10*time.Second, lease.DefaultTTL+grace+3*time.Second)
				if forwarderIsCut {
					s.want(<-unsent, 503, "")
				} else {
					s.want(<-unsent, 200, "c:unsent")
				}
			})
		})
	}
}

// Go's transport would repeat a GET request by itself if it had reused a connection.
func TestGate_SendsNothingAgainThatMayHaveBeenExecuted(t *testing.T) {
	for _, method := range []string{"GET", "POST"} {
		inSite(t, func(s *site) {
			var executed atomic.Int64
			a, b := s.startGate("a", testWait), s.startGate("b", testWait)
			a.compete(func(http.ResponseWriter, *http.Request) {
				if executed.Add(1) == 2 {
					s.network.Reset("a")
				}
			})
			s.want(b.send(method, ""), 200, "")
			s.want(b.send(method, ""), 502, "")
			if n := executed.Load(); n != 2 {
				s.Errorf("two %s requests were executed %d times", method, n)
			}
		})
	}
}

func TestGate_RequestWaitsThroughACrash(t *testing.T) {
	inSite(t, func(s *site) {
		a, b := s.startGate("a", testWait), s.startGate("b", testWait)
		a.compete(echo("a"))
		b.compete(echo("b"))
		a.store.isCut.Store(true)
		s.network.Crash("a")
		s.want(b.send("POST", "body"), 200, "b:body")
	})
}

func TestGate_LimitsTheWait(t *testing.T) {
	for _, maxWait := range []time.Duration{0, testWait} {
		inSite(t, func(s *site) {
			a := s.startGate("a", maxWait)
			began := time.Now()
			s.want(a.send("POST", ""), 503, "")
			s.wantElapsed(began, maxWait, maxWait)
		})
	}
}

func TestGate_LimitsTheWaitingRequests(t *testing.T) {
	inSite(t, func(s *site) {
		a := s.startGate("a", testWait)
		a.waiting.Add(maxWaiting - 2)
		a.dial("GET / HTTP/1.1\r\nHost: a\r\n\r\n").Close() // a client that has left must make room
		time.Sleep(notice)
		first, second, began := a.begin("1"), a.begin("2"), time.Now()
		s.want(a.send("POST", "3"), 503, "")
		s.wantElapsed(began, 0, 0)
		a.compete(echo("a"))
		s.want(<-first, 200, "a:1")
		s.want(<-second, 200, "a:2")
	})
}

func TestGate_OpenStreamsDoNotCountAsWaiting(t *testing.T) {
	inSite(t, func(s *site) {
		a, b := s.startGate("a", testWait), s.startGate("b", testWait)
		b.begin("")
		a.compete(stream)
		time.Sleep(notice)
		if n := a.waiting.Load() + b.waiting.Load(); n != 0 {
			s.Errorf("%d requests count as waiting", n)
		}
	})
}

func TestGate_LimitsTheBody(t *testing.T) {
	inSite(t, func(s *site) {
		a, b := s.startGate("a", 0), s.startGate("b", 0)
		a.compete(echo("a"))
		largest := strings.Repeat("x", maxBody)
		for _, r := range []*gateReplica{a, b} {
			s.want(r.send("POST", largest), 200, "a:"+largest)
			s.want(r.send("POST", largest+"x"), 413, "read the body: http: request body too large")
			s.want(r.send("POST", largest+"x", forwarded, "1"), 413, "")
		}
	})
}

// The handler copies the request's headers to its response, which must not look like a refusal.
func TestGate_HeaderFromOutsideGainsNothing(t *testing.T) {
	inSite(t, func(s *site) {
		var executed atomic.Int64
		a, b := s.startGate("a", testWait), s.startGate("b", testWait)
		a.compete(func(w http.ResponseWriter, req *http.Request) {
			executed.Add(1)
			maps.Copy(w.Header(), req.Header)
		})
		b.compete(func(http.ResponseWriter, *http.Request) { s.Error("a standby has served a request") })
		began := time.Now()
		s.want(b.send("GET", "", forwarded, "1"), 503, "")
		s.want(b.send("GET", ""), 200, "")
		s.want(b.send("GET", "", "Connection", forwarded), 200, "")
		s.wantElapsed(began, 0, 0)
		if n := executed.Load(); n != 2 {
			s.Errorf("two requests were executed %d times", n)
		}
	})
}

// The store names a holder that does not serve yet. A client's header must not make the request go round in circles.
func TestGate_RefusedRequestIsNotForwardedAgain(t *testing.T) {
	inSite(t, func(s *site) {
		a, b := s.startGate("a", testWait), s.startGate("b", 0)
		a.compete(echo("a"))
		a.setTerm(nil)
		for _, header := range [][]string{nil, {"Connection", forwarded}} {
			began := time.Now()
			s.want(b.send("GET", "", header...), 503, "")
			s.wantElapsed(began, 0, testWait)
		}
	})
}

func TestGate_PanicDoesNotBlockTheHandover(t *testing.T) {
	inSite(t, func(s *site) {
		a := s.startGate("a", 0)
		stop := a.compete(func(http.ResponseWriter, *http.Request) { panic("broken") })
		s.want(a.send("POST", ""), 0, "")
		began := time.Now()
		stop()
		s.wantElapsed(began, 0, 0)
	})
}

// The holder keeps its lease for as long as the handler runs, because the two would otherwise overlap.
func TestGate_LogsAHandlerThatDelaysTheHandover(t *testing.T) {
	inSite(t, func(s *site) {
		a, b := s.startGate("a", 0), s.startGate("b", 0)
		stop := a.compete(func(http.ResponseWriter, *http.Request) { time.Sleep(5 * time.Minute) })
		b.compete(echo("b"))
		a.dial("GET /report?key=secret HTTP/1.1\r\nHost: a\r\n\r\n")
		go stop()
		time.Sleep(4 * time.Minute)
		s.want(b.send("POST", ""), 503, "")
		if text := s.log.String(); !strings.Contains(text, "method=GET path=/report\n") {
			s.Errorf("the log does not name the request:\n%s", text)
		}
		time.Sleep(2 * time.Minute)
		s.want(b.send("POST", ""), 200, "b:")
	})
}

func TestGate_UploadLeavesNoFile(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	inSite(t, func(s *site) {
		a := s.startGate("a", 0)
		a.compete(func(w http.ResponseWriter, req *http.Request) {
			_ = req.ParseMultipartForm(1)
			files, _ := os.ReadDir(dir)
			fmt.Fprint(w, len(files))
		})
		var body strings.Builder
		form := multipart.NewWriter(&body)
		part, _ := form.CreateFormFile("file", "a.png")
		fmt.Fprint(part, "picture")
		form.Close()
		s.want(a.send("POST", body.String(), "Content-Type", form.FormDataContentType()), 200, "1")
	})
	if files, _ := os.ReadDir(dir); len(files) > 0 {
		t.Errorf("the upload has left %v", files)
	}
}

func TestGate_WaitDoesNotUseUpTheWriteTimeout(t *testing.T) {
	for _, protocols := range []*http.Protocols{nil, onlyHTTP2()} {
		inSite(t, func(s *site) {
			a, b := s.startGate("a", testWait), s.startGate("b", testWait)
			client := s.newClient(protocols)
			results := make(chan response)
			for _, r := range []*gateReplica{a, b} {
				r.serveOn("81", &http.Server{WriteTimeout: 10 * time.Second, Protocols: protocols})
				go func() { results <- readResponse(client.Get(r.url + ":81")) }()
			}
			time.Sleep(12 * time.Second)
			a.compete(func(_ http.ResponseWriter, req *http.Request) {
				if req.URL.Path == "/slow" {
					time.Sleep(11 * time.Second)
				}
			})
			s.want(<-results, 200, "")
			s.want(<-results, 200, "")
			s.want(readResponse(client.Get("http://a:81/slow")), 0, "") // the timeout still applies
		})
	}
}
