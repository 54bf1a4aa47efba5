// A service that embeds a node.
//
//	service CONFIG NODE ADDRESS
package main

import (
	"context"
	"errors"
	"log"
	"log/slog"
	"net/http"
	"os"

	"github.com/subak-io/subak"
	"github.com/subak-io/subak/enforce/limit"
	"github.com/subak-io/subak/enforce/limit/grpclimit"
	"github.com/subak-io/subak/enforce/limit/httplimit"
)

var _ = grpclimit.Config{Class: (*limit.Class)(nil)}

func main() {
	node, err := subak.Open(context.Background(), subak.File(os.Args[1]), subak.Options{Node: os.Args[2], Log: slog.Default()})
	if err != nil {
		log.Fatal(err)
	}
	if _, err := node.Class("origin", "missing"); !errors.Is(err, limit.ErrUnknown) {
		log.Fatalf("got %v, want limit.ErrUnknown", err)
	}
	class, err := node.Class("origin", "high")
	if err != nil {
		log.Fatal(err)
	}
	limited, err := httplimit.New(httplimit.Config{Class: class})
	if err != nil {
		log.Fatal(err)
	}
	http.Handle("/", limited(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})))
	log.Fatal(http.ListenAndServe(os.Args[3], nil))
}
