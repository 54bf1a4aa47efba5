// A program that embeds the node that its argument names, with the listeners of subak.yaml. After SIGUSR1,
// writes to its log block forever.
package main

import (
	"context"
	"log"
	"log/slog"
	"os"
	"os/signal"
	"sync"
	"syscall"

	"github.com/subak-io/subak"
)

type output struct{ sync.Mutex }

func (o *output) Write(line []byte) (int, error) {
	o.Lock()
	defer o.Unlock()
	return os.Stderr.Write(line)
}

func main() {
	block := make(chan os.Signal, 1)
	signal.Notify(block, syscall.SIGUSR1)
	var out output
	node, err := subak.Open(context.Background(), subak.File("subak.yaml"), subak.Options{Node: os.Args[1], Log: slog.New(slog.NewTextHandler(&out, nil))})
	if err != nil {
		log.Fatal(err)
	}
	<-block
	out.Lock()
	<-node.Done()
}
