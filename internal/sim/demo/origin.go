package demo

import (
	"context"
	"os"

	"github.com/subak-io/subak/internal/sim/origin"
)

// ServeOrigin implements the hidden command that [Options.OriginArgs] names. It runs the
// origin's process until standard input closes.
func ServeOrigin(ctx context.Context) error {
	return origin.Serve(ctx, "127.0.0.1", os.Stdout, os.Stdin)
}
