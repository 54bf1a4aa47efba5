package node

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/subak-io/subak/internal/base/atomicfile"
	"github.com/subak-io/subak/internal/base/volume"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/core/loop"
)

// storedTokensFile holds the unspent tokens of shared buckets between a shutdown and the next
// start.
const storedTokensFile = "savings.json"

// saveTokens writes the unspent tokens to disk for the node's next incarnation, which would
// otherwise start with empty buckets and refuse ordinary calls for up to one limit period.
func (n *Node) saveTokens() {
	if n.state == nil {
		return
	}
	stowed, err := loop.Query(n.calls, func(t loop.Turn) (core.Stowed, error) { return t.Core.Stow(t.Now), nil })
	if err == nil && len(stowed.Tokens) > 0 {
		text, _ := json.Marshal(stowed)                      // cannot fail: only numbers and strings
		err = n.volume.Lane(volume.Prompt).Do(func() error { // a late write is safe, because the tokens stay withdrawn
			return atomicfile.Replace(atomicfile.File{Path: filepath.Join(n.cfg.Cluster.DataDir, storedTokensFile), Data: text})
		})
	}
	if err != nil {
		n.log.Warn("leaving: saved tokens are not stored; the next start begins without them", "err", err)
	}
}

// loadTokens returns the tokens that the previous incarnation saved. It returns them only if the
// file has been durably deleted, so that no later incarnation can spend them again.
func (n *Node) loadTokens() core.Stowed {
	var stowed core.Stowed
	if n.state == nil {
		return stowed
	}
	dir := n.cfg.Cluster.DataDir
	err := n.volume.Lane(volume.Prompt).Do(func() error {
		text, err := os.ReadFile(filepath.Join(dir, storedTokensFile))
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return errors.Join(err, json.Unmarshal(text, &stowed), os.Remove(filepath.Join(dir, storedTokensFile)), atomicfile.SyncDir(dir))
	})
	if err != nil {
		n.log.Warn("cluster.data_dir: starting without the saved tokens in "+storedTokensFile, "err", err)
		return core.Stowed{}
	}
	return stowed
}
