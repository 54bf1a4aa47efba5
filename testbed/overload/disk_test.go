//go:build overload

package overload

import (
	"context"
	"errors"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/admin/scaffold"
)

// fillDisk takes all free space, as another program's log would.
func (s *site) fillDisk() {
	f, err := os.OpenFile(s.Path("filler"), os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	check(s.t, err)
	defer f.Close()
	for err == nil {
		_, err = f.Write(make([]byte, 1<<20))
	}
	if !errors.Is(err, syscall.ENOSPC) {
		s.t.Fatal("the disk is not full: ", err)
	}
}

func TestOnAFullDiskALimitIsLoweredAndRestartedNodesServe(t *testing.T) {
	for job, c := range map[string]struct{ from, to string }{
		"limit":      {"100/s", "37/s"},
		"per-client": {"100/s", "37/s"},
		"per-key":    {},
		"gateway":    {"500/min", "120/min"},
	} {
		t.Run(job, func(t *testing.T) {
			s := newSite(t, job, 4<<20, []string{"--nodes", "3", "--backend", stalledOrigin(t)})
			s.awaitService()
			s.fillDisk()
			if c.from != "" {
				s.edit(c.from, c.to)
				s.subak("apply", "-f", scaffold.SharedFile, "-c", s.fileOf(0), "--wait")
			}
			for _, stop := range []func(){func() { s.nodes[0].Stop(time.Minute) }, func() { s.nodes[0].Kill() }} {
				stop()
				s.fillDisk()
				s.nodes[0].Start(t)
				s.awaitReady()
				s.awaitService()
			}
			if status, _, _ := s.Output("subak", "status", "-c", s.fileOf(0)); !strings.Contains(status, c.to) {
				t.Errorf("the limit is not %s:\n%s", c.to, status)
			}
		})
	}
}

func TestALogOfAllRequestsLeavesAQuarterOfASmallDiskFree(t *testing.T) {
	const disk = 1 << 20
	s := newSite(t, "caddy", disk, nil, "requests: refused", "requests: all")
	send := s.sender()
	defer offer(t, 2000, checkers, func(ctx context.Context, n int) int { return send(ctx, n, false) })()
	check(t, s.nodes[0].Await(t.Context(), "a warning", func() bool { return strings.Contains(s.read("subak.log"), "the access log has dropped lines") }))
	if used := s.diskUsed(); used > disk*4/5 || !strings.Contains(s.read("subak.log"), "almost full") {
		t.Errorf("%d bytes are used, and the node says:\n%s", used, s.read("subak.log"))
	}
}
