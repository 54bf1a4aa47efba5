// A program that embeds a single node, with the flags that package fleet passes to "subak run". The
// variable LIMIT is the limit of the budget "deployed" in its code.
package main

import (
	"context"
	"flag"
	"log"
	"log/slog"
	"os"
	"os/signal"
	"syscall"

	"github.com/subak-io/subak"
)

func main() {
	c := subak.Config{Cluster: "shop", Budgets: []subak.Budget{
		{Name: "deployed", Limit: os.Getenv("LIMIT")},
		{Name: "operated", Limit: "100/s"},
	}}
	name := flag.String("node", "", "")
	flag.String("config", "", "ignored")
	flag.String("gossip-seeds", "", "ignored")
	flag.StringVar(&c.Gossip.Listen, "gossip-listen", "", "")
	flag.StringVar(&c.Admin, "admin-listen", "", "")
	flag.StringVar(&c.DataDir, "cluster-data-dir", "", "")
	_ = flag.CommandLine.Parse(os.Args[2:]) // it exits on errors
	c.Single, c.Nodes = true, []subak.Member{{Name: *name}}

	stopping, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	node, err := subak.Open(stopping, c, subak.Options{Node: *name, Log: slog.Default()})
	if err != nil {
		log.Fatal(err)
	}
	<-stopping.Done()
	if err := node.Close(context.Background()); err != nil {
		log.Fatal(err)
	}
}
