package link_test

import (
	"bytes"
	"context"
	"fmt"
	"log"
	"net"
	"sync"

	"github.com/raftlease/raftlease/internal/base/async"
	"github.com/raftlease/raftlease/transport/link"
)

// One side of a connection calls the other. A call after Close is reported as not sent.
func Example() {
	ctx := context.Background()
	cfg := link.Config{MaxCalls: 16, MaxRequest: 1024}
	near, far := net.Pipe()
	caller := link.Calling(near, cfg)
	server := link.Serving(ctx, far, cfg, func(_ *async.Task, request []byte, respond func([]byte)) {
		respond(bytes.ToUpper(request))
	})
	var running sync.WaitGroup
	running.Go(func() { caller.Run(func() {}) })
	running.Go(func() { server.Run(func() {}) })

	response, err := caller.Call(ctx, []byte("hello"))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(string(response))

	caller.Close()
	running.Wait()
	_, err = caller.Call(ctx, []byte("too late"))
	fmt.Println("not sent:", link.NotSent(err))
	// Output:
	// HELLO
	// not sent: true
}
