// Orders is a complete service that embeds raftlease. Every replica serves HTTP and metrics. Together
// the replicas run a start-up task, a poller, a nightly job and four shard workers, and hand them over
// on SIGTERM.
//
// To run three replicas on this machine:
//
//	go run ./examples/orders -local 3
//
// Without flags it runs in a Kubernetes pod, as deployed by deploy/kubernetes.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/raftlease/raftlease"
	exporter "github.com/raftlease/raftlease/integration/prometheus"
	"github.com/raftlease/raftlease/kube"
	"github.com/raftlease/raftlease/lease"
)

var (
	local           = flag.Int("local", 0, "run this many replicas as child processes on loopback")
	id              = flag.String("id", "", "name of this replica (default: the host name)")
	dir             = flag.String("dir", "/var/lib/raftlease", "data directory of the node")
	listen          = flag.String("listen", ":7400", "address for traffic between the replicas")
	httpAddr        = flag.String("http", ":8080", "address of the HTTP server")
	founders        = flag.String("founders", "", "comma-separated -listen addresses of all replicas (default: discover them through Kubernetes)")
	ttl             = flag.Duration("ttl", lease.DefaultTTL, "lease TTL: how long the jobs of a crashed replica wait before another takes over")
	interval        = flag.Duration("interval", 5*time.Second, "time between polls")
	webhooks        = flag.String("webhooks", "v1", `version of the webhooks that the start-up task subscribes to; "`+brokenWebhooks+`" fails`)
	invoiceSchedule = flag.String("invoices", "0 3 * * *", "cron expression for the invoices, in UTC")
	keepServing     = flag.Bool("keep-serving", false, "keep serving HTTP if the node stops, and leave the restart to a liveness probe")
)

func main() {
	flag.Parse()
	if flag.NArg() > 0 || *local < 0 || *interval <= 0 {
		fmt.Fprintln(os.Stderr, "orders takes no arguments; -local must not be negative, and -interval must be positive")
		os.Exit(2)
	}
	slog.SetDefault(slog.New(slog.NewJSONHandler(os.Stdout, nil)))
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	run := runReplica
	if *local > 0 {
		run = runLocal
	}
	if err := run(ctx); err != nil {
		slog.Error("exiting", "err", err)
		os.Exit(1)
	}
}

// runReplica runs one replica until ctx ends or one of its parts fails. The order of the shutdown
// matters: the requests finish and the jobs release their leases first. Only then does the node
// close and hand over its vote, because closing it cancels every holder of a lease.
func runReplica(ctx context.Context) (err error) {
	cluster := kube.Cluster("orders")
	if *founders != "" {
		cluster = raftlease.Founders(strings.Split(*founders, ",")...)
	}
	node, err := raftlease.Open(raftlease.Config{
		ID: *id, Dir: *dir, Listen: *listen, Secret: os.Getenv("RAFTLEASE_SECRET"), Cluster: cluster,
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, node.Close()) }()

	listener, err := net.Listen("tcp", *httpAddr)
	if err != nil {
		return err
	}
	worker := &worker{
		log: slog.With("replica", node.ID()), metrics: exporter.NewJobs(),
		ttl: *ttl, interval: *interval, webhooks: *webhooks, invoiceSchedule: *invoiceSchedule,
	}
	runner := worker.newRunner(node)
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return serve(ctx, listener, routes(node, worker, runner.Ready())) })
	group.Go(func() error {
		err := runner.Run(ctx)
		if *keepServing && node.Err() != nil {
			slog.Error("the jobs have stopped", "err", err)
			return nil
		}
		return err
	})
	return group.Wait()
}

// serve serves HTTP until ctx ends, and then gives the requests in flight five seconds to finish.
func serve(ctx context.Context, listener net.Listener, handler http.Handler) error {
	server := &http.Server{Handler: handler, ReadHeaderTimeout: 10 * time.Second}
	failed := make(chan error, 1)
	go func() { failed <- server.Serve(listener) }()
	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
	}
	drain, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
	defer cancel()
	if server.Shutdown(drain) != nil {
		return server.Close() // an open status page streams until it is disconnected
	}
	return nil
}
