package web

import (
	"context"
	"testing"
	"time"
)

// stepTimeout bounds each request and each step in the browser, only so that a broken page cannot hang
// the tests. The total time depends on the machine and is not bounded.
const stepTimeout = 2 * time.Minute

// serve runs a server until the test ends.
func serve(t *testing.T, cfg Config, b Backend) *Server {
	t.Helper()
	if cfg.Listen == "" {
		cfg.Listen = "127.0.0.1:0"
	}
	s, err := New(cfg, b)
	if err != nil {
		t.Fatal(err)
	}
	run(t, s)
	return s
}

// run runs s until the test ends.
func run(t *testing.T, s *Server) {
	t.Helper()
	t.Cleanup(runUntil(t, s))
}

// runUntil runs s until the function it returns is called.
func runUntil(t *testing.T, s *Server) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx) }()
	return func() {
		cancel()
		if err := <-done; err != nil {
			t.Errorf("Run: %v", err)
		}
	}
}
