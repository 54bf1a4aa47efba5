package dropin

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/subak-io/subak/internal/model/state"
	"github.com/subak-io/subak/internal/node"
)

const (
	// imageDataDir is what the image sets. Most containers mount nothing there, and many cannot write to it.
	imageDataDir = "/var/lib/subak"
	// maxReplicasPerDir bounds how many replicas may share one directory.
	maxReplicasPerDir = 256
)

// openDisk gives the node its part of SUBAK_CLUSTER_DATA_DIR. A replica that cannot write there serves all the
// same, and Start warns of it.
func (r *Replica) openDisk() {
	if r.settings.DataDir == "" {
		return
	}
	dir, lock, err := lockDataDir(r.settings.DataDir)
	if err == nil {
		r.diskLock, r.Options.Replica.DataDir = lock, dir
		settings := r.Config.Envoy[0].RateLimit.Settings
		err = node.MarkOwnCountNames(dir, settings.Prefix != "" || settings.CalendarMonth)
	}
	if r.settings.DataDir != imageDataDir {
		r.diskErr = err
	}
}

// lockDataDir locks a directory for this replica. Replicas may share a volume, as those of a Compose service do. The first
// then has the root, and the others have replicas/1 and so on. A replica's name changes with its address, so it takes
// whichever free directory has the newest counts.
func lockDataDir(root string) (dir string, lock *state.Dir, err error) {
	dirs := []string{root}
	for i := 1; i < maxReplicasPerDir; i++ {
		dirs = append(dirs, filepath.Join(root, "replicas", strconv.Itoa(i)))
	}
	saved := map[string]time.Time{}
	for _, dir := range dirs {
		if info, err := os.Stat(filepath.Join(dir, "keys", "counts")); err == nil {
			saved[dir] = info.ModTime()
		}
	}
	slices.SortStableFunc(dirs, func(a, b string) int { return saved[b].Compare(saved[a]) })
	for _, dir := range dirs {
		if lock, err = state.Open(dir, "", ""); !errors.Is(err, state.ErrLocked) {
			return dir, lock, err
		}
	}
	return "", nil, fmt.Errorf("more than %d processes share %s", maxReplicasPerDir, root)
}
