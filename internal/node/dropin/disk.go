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
	// imageDataDir is the data directory set by the container image. Most containers mount no
	// volume there, and many cannot write to it.
	imageDataDir = "/var/lib/subak"
	// maxReplicasPerDir is the maximum number of replicas that may share one data directory.
	maxReplicasPerDir = 256
)

// openDisk gives the node its own directory within SUBAK_CLUSTER_DATA_DIR. If the directory is not
// writable, the replica still serves requests, and Start logs the error.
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

// lockDataDir locks a data directory for this replica. Replicas may share a volume, as those of a
// Compose service do: the first uses root itself, and the others use replicas/1 and so on. A
// restarted replica cannot find its previous directory by name, because its name changes with its
// address. It therefore takes the unlocked directory with the most recently saved counts.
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
