package library

import (
	"context"
	"log/slog"
	"testing"

	"github.com/subak-io/subak"
)

// blockedHandler is a log handler whose methods all wait until the channel is closed.
type blockedHandler chan struct{}

func (b blockedHandler) Enabled(context.Context, slog.Level) bool  { <-b; return true }
func (b blockedHandler) Handle(context.Context, slog.Record) error { <-b; return nil }
func (b blockedHandler) WithAttrs([]slog.Attr) slog.Handler        { <-b; return b }
func (b blockedHandler) WithGroup(string) slog.Handler             { <-b; return b }

func TestANodeWhoseLogIsBlockedStartsAcceptsPeersAndStops(t *testing.T) {
	t.Parallel()
	handler := make(blockedHandler)
	defer close(handler)
	// finishes fails the test if f blocks, which no context would end.
	finishes := func(what string, f func() error) {
		t.Helper()
		result := make(chan error, 1)
		go func() { result <- f() }()
		eventually(t, what, func() bool { return len(result) > 0 })
		if err := <-result; err != nil {
			t.Fatal(err)
		}
	}
	var a *subak.Node
	finishes("Open returns", func() (err error) {
		a, err = subak.Open(t.Context(), trio("127.0.0.1:1"), subak.Options{Node: "a", Log: slog.New(handler)})
		return err
	})
	for _, n := range []*subak.Node{a, open(t, trio(a.GossipAddr()), "b"), open(t, trio(a.GossipAddr()), "c")} {
		finishes("all are ready", func() error { return n.WaitReady(t.Context()) })
	}
	finishes("Close returns", func() error { return a.Close(t.Context()) })
}
