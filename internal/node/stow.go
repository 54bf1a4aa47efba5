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

// stowedFile has the saved tokens of joint budgets between a stop and the next start.
const stowedFile = "savings.json"

// stow leaves the saved tokens to the node's next life, which would otherwise refuse ordinary
// calls for up to a period.
func (n *Node) stow() {
	if n.state == nil {
		return
	}
	stowed, err := loop.Query(n.calls, func(t loop.Turn) (core.Stowed, error) { return t.Core.Stow(t.Now), nil })
	if err == nil && len(stowed.Tokens) > 0 {
		text, _ := json.Marshal(stowed) // only numbers and names
		err = atomicfile.Replace(atomicfile.File{Path: filepath.Join(n.cfg.Cluster.DataDir, stowedFile), Data: text})
	}
	if err != nil {
		n.log.Warn("leaving: saved tokens are not stored; the next start begins without them", "err", err)
	}
}

// unstow returns what the former life has left, but only once no later life can find it too.
func (n *Node) unstow() (stowed core.Stowed) {
	if n.state == nil {
		return stowed
	}
	dir := n.cfg.Cluster.DataDir
	text, err := os.ReadFile(filepath.Join(dir, stowedFile))
	if errors.Is(err, fs.ErrNotExist) {
		return stowed
	}
	if err = errors.Join(err, json.Unmarshal(text, &stowed), os.Remove(filepath.Join(dir, stowedFile)), atomicfile.SyncDir(dir)); err != nil {
		n.log.Warn("cluster.data_dir: starting without the saved tokens in "+stowedFile, "err", err)
		return core.Stowed{}
	}
	return stowed
}
