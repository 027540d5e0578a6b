package memnet_test

import (
	"context"
	"fmt"
	"log"

	"github.com/raftlease/raftlease/transport/memnet"
)

// Two hosts communicate across a network partition that heals. Then one of them crashes.
func Example() {
	network := memnet.New()
	listener, err := network.Host("b").Listen("b:7400")
	if err != nil {
		log.Fatal(err)
	}
	from, err := network.Host("a").Dial(context.Background(), "b:7400")
	if err != nil {
		log.Fatal(err)
	}
	to, err := listener.Accept()
	if err != nil {
		log.Fatal(err)
	}

	network.SetLink("a", "b", memnet.Link{Cut: true})
	if _, err := from.Write([]byte("late")); err != nil { // held back until the partition heals
		log.Fatal(err)
	}
	network.SetLink("a", "b", memnet.Link{})
	b := make([]byte, 10)
	n, err := to.Read(b)
	fmt.Println(string(b[:n]), err)

	network.Crash("b")
	_, err = from.Read(b)
	fmt.Println(err)
	// Output:
	// late <nil>
	// connection reset by peer
}
