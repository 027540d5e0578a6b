// Command plain is an HTTP service without raftlease, the baseline of BenchmarkEmbedding.
package main

import (
	"fmt"
	"log"
	"net/http"
)

func main() {
	fmt.Println("running")
	log.Fatal(http.ListenAndServe("127.0.0.1:0", nil))
}
