package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"
)

// runLocal starts the replicas as child processes, with free loopback ports and temporary data
// directories. It returns when all have exited. A killed replica is not restarted, so that the failover is visible.
func runLocal(ctx context.Context) error {
	program, err := os.Executable()
	if err != nil {
		return err
	}
	root, err := os.MkdirTemp("", "orders-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(root)
	addrs, err := freeAddresses(2 * *local)
	if err != nil {
		return err
	}
	peers, web := addrs[:*local], addrs[*local:]

	var replicas sync.WaitGroup
	defer replicas.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	for i := range *local {
		name := fmt.Sprint("orders-", i+1)
		cmd := exec.CommandContext(ctx, program, "-id", name, "-dir", filepath.Join(root, name), "-listen", peers[i], "-http", web[i],
			"-founders", strings.Join(peers, ","), "-ttl", ttl.String(), "-interval", interval.String(),
			"-webhooks", *webhooks, "-invoices", *invoiceSchedule)
		cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
		cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
		cmd.WaitDelay = shutdownTimeout + 30*time.Second
		if err := cmd.Start(); err != nil {
			return err
		}
		slog.Info("replica started", "replica", name, "pid", cmd.Process.Pid, "url", "http://"+web[i]+"/")
		replicas.Go(func() {
			_ = cmd.Wait() // the exit status is logged below
			slog.Info("replica exited", "replica", name, "state", cmd.ProcessState.String())
		})
	}
	replicas.Wait()
	if ctx.Err() == nil {
		return errors.New("all replicas have exited")
	}
	return nil
}

// freeAddresses returns n different loopback addresses that were free a moment ago.
func freeAddresses(n int) ([]string, error) {
	var addrs []string
	for range n {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return nil, err
		}
		defer listener.Close()
		addrs = append(addrs, listener.Addr().String())
	}
	return addrs, nil
}
