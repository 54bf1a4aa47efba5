package gate_test

import (
	"net/http"
	"os"
	"testing"

	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/enforce/httpserver"
	"github.com/subak-io/subak/internal/base/fastpath/fastpathtest"
)

func TestMain(m *testing.M) { os.Exit(fastpathtest.BothPaths{M: m}.Run()) }

// newServer is gate.NewServer for a test that is to run with and without the fast path.
func newServer(t testing.TB, cfg gate.Config, h http.Handler) (*httpserver.Server, error) {
	fastpathtest.Repeat(t)
	return gate.NewServer(cfg, h, nil)
}

// likeGate gives any handler the fast path.
type likeGate struct{ http.Handler }

func (likeGate) FastPathAwaitsBodies() bool { return false }
