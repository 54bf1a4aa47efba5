package node

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/subak-io/subak/internal/base/atomicfile"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/core/loop"
)

// storedTokensFile has the saved tokens of joint budgets between a stop and the next start.
const storedTokensFile = "savings.json"

// saveTokens leaves the saved tokens to the node's next life, which would otherwise refuse ordinary
// calls for up to a period.
func (n *Node) saveTokens() {
	if n.state == nil {
		return
	}
	stowed, err := loop.Query(n.calls, func(t loop.Turn) (core.Stowed, error) { return t.Core.Stow(t.Now), nil })
	if err == nil && len(stowed.Tokens) > 0 {
		text, _ := json.Marshal(stowed) // only numbers and names
		err = atomicfile.Replace(atomicfile.File{Path: filepath.Join(n.cfg.Cluster.DataDir, storedTokensFile), Data: text})
	}
	if err != nil {
		n.log.Warn("leaving: saved tokens are not stored; the next start begins without them", "err", err)
	}
}

// loadTokens returns what the former life has left, but only once no later life can find it too.
func (n *Node) loadTokens() (stowed core.Stowed) {
	if n.state == nil {
		return stowed
	}
	dir := n.cfg.Cluster.DataDir
	text, err := os.ReadFile(filepath.Join(dir, storedTokensFile))
	if errors.Is(err, fs.ErrNotExist) {
		return stowed
	}
	if err = errors.Join(err, json.Unmarshal(text, &stowed), os.Remove(filepath.Join(dir, storedTokensFile)), atomicfile.SyncDir(dir)); err != nil {
		n.log.Warn("cluster.data_dir: starting without the saved tokens in "+storedTokensFile, "err", err)
		return core.Stowed{}
	}
	return stowed
}
