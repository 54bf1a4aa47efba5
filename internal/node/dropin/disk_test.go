package dropin

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/model/state"
)

func TestReplicasThatShareAVolumeTakeTheFreeDirectoryWithTheNewestCounts(t *testing.T) {
	root := t.TempDir()
	claimAll := func(want ...string) {
		t.Helper()
		var locks []*state.Dir
		for _, name := range want {
			dir, lock, err := lockDataDir(root)
			if err != nil || dir != filepath.Join(root, name) {
				t.Fatalf("got %s, %v, want %s", dir, err, name)
			}
			locks = append(locks, lock)
		}
		for _, lock := range locks {
			lock.Close()
		}
	}
	claimAll(".", "replicas/1", "replicas/2")
	for age, name := range []string{"replicas/2", "."} {
		path, at := filepath.Join(root, name, "keys", "counts"), time.Now().Add(-time.Duration(age)*time.Hour)
		if os.Mkdir(filepath.Dir(path), 0o700) != nil || os.WriteFile(path, nil, 0o600) != nil || os.Chtimes(path, at, at) != nil {
			t.Fatal("cannot write", path)
		}
	}
	claimAll("replicas/2", ".", "replicas/1")
}
