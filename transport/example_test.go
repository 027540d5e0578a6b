package transport_test

import (
	"fmt"
	"io"
	"log"
	"net/http"

	"github.com/raftlease/raftlease/transport"
)

// A Mux passes every connection that is not from a member to its HTTP listener. NewRaft and NewLink
// would serve the members on the same port.
func ExampleListen() {
	mux, err := transport.Listen(transport.Config{Addr: "127.0.0.1:0"})
	if err != nil {
		log.Fatal(err)
	}
	defer mux.Close()

	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, "hello from the shared port")
	})}
	go server.Serve(mux.HTTP())
	defer server.Close()

	resp, err := http.Get("http://" + mux.Addr().String())
	if err != nil {
		log.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(string(body))
	// Output: hello from the shared port
}
