// A program that embeds a node, and accepts the flags that package fleet passes to "subak run". It reads only
// the last --config file, and reloads it on SIGHUP. Its middleware serves the address in $LISTENER, and
// charges the budget that the header X-Budget names.
//
// It is built from this file alone, so the cluster knows it by the name under which it is started.
package main

import (
	"context"
	"flag"
	"log"
	"log/slog"
	"net/http"
	"os"
	"os/signal"
	"syscall"

	"github.com/subak-io/subak"
	"github.com/subak-io/subak/enforce/limit"
	"github.com/subak-io/subak/enforce/limit/httplimit"
)

func main() {
	name, file := flag.String("node", "", ""), flag.String("config", "", "")
	for _, ignored := range []string{"gossip-seeds", "gossip-listen", "admin-listen", "cluster-data-dir"} {
		flag.String(ignored, "", "ignored")
	}
	_ = flag.CommandLine.Parse(os.Args[2:]) // it exits on errors

	signals := make(chan os.Signal, 2)
	signal.Notify(signals, syscall.SIGHUP, syscall.SIGTERM)
	node, err := subak.Open(context.Background(), subak.File(*file), subak.Options{Node: *name, Log: slog.Default()})
	if err != nil {
		log.Fatal(err)
	}
	go func() { log.Fatal(http.ListenAndServe(os.Getenv("LISTENER"), handler(node))) }()
	for <-signals == syscall.SIGHUP {
		node.Reload()
	}
	if err := node.Close(context.Background()); err != nil {
		log.Fatal(err)
	}
}

func handler(node *subak.Node) http.Handler {
	limited, err := httplimit.New(httplimit.Config{
		Keys: node.Keys(), ClassOptional: true,
		Classify: func(r *http.Request) (*limit.Class, limit.Call) {
			class, _ := node.Class(r.Header.Get("X-Budget"), "default") // nil without the header
			return class, limit.Call{}
		},
	})
	if err != nil {
		log.Fatal(err)
	}
	return limited(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if budget := r.Header.Get("X-Budget"); budget != "" {
			if _, err := node.Class(budget, "default"); err != nil {
				http.Error(w, err.Error(), http.StatusInternalServerError)
			}
		}
	}))
}
