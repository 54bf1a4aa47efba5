package keyadmin

import (
	"errors"
	"time"

	"github.com/subak-io/subak/internal/cluster/peer"
)

var errNoLimits = errors.New("this node has no key limits")

type query[Request, Response any] = peer.Query[Request, Response]

func newQuery[Request, Response any](deps *Deps, method string, timeout time.Duration, answer func(Request) (Response, error)) query[Request, Response] {
	return peer.NewQuery(deps.RPC, deps.Name, method, timeout, answer)
}

// liveNodes returns this node and its live peers.
func (mgr *Manager) liveNodes() []string { return append([]string{mgr.deps.Name}, mgr.deps.Peers()...) }
