package source

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/internal/ratelimit/tree"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Error(err)
	}
}

func write(t *testing.T, name, domain string) {
	t.Helper()
	must(t, os.MkdirAll(filepath.Dir(name), 0o700))
	must(t, os.WriteFile(name, []byte("domain: "+domain+"\n"), 0o600))
}

// link atomically creates or replaces a symbolic link.
func link(t *testing.T, target, name string) {
	t.Helper()
	spare := filepath.Join(filepath.Dir(name), "..spare")
	must(t, os.Symlink(target, spare))
	must(t, os.Rename(spare, name))
}

// project writes a version of a ConfigMap volume in the same steps as the kubelet. Each file is
// given as NAME=DOMAIN.
func project(t *testing.T, dir string, version int, files ...string) {
	t.Helper()
	data := fmt.Sprint("..", version)
	for _, f := range files {
		name, domain, _ := strings.Cut(f, "=")
		write(t, filepath.Join(dir, data, name), domain)
	}
	link(t, data, filepath.Join(dir, "..data"))
	tops, err := os.ReadDir(filepath.Join(dir, data))
	must(t, err)
	for _, top := range tops {
		if err := os.Symlink("..data/"+top.Name(), filepath.Join(dir, top.Name())); !errors.Is(err, fs.ErrExist) {
			must(t, err)
		}
	}
	must(t, os.RemoveAll(filepath.Join(dir, fmt.Sprint("..", version-1))))
}

func outcome(t *tree.Tree, err error) string {
	if err != nil {
		return "error"
	}
	return fmt.Sprint(t.Domains())
}

func TestEveryFileBelowTheDirectoryCounts(t *testing.T) {
	dir := t.TempDir()
	for name, domain := range map[string]string{"a.yaml": "a", "no-ending": "b", "sub/c.yml": "c", ".d": "d", ".git/e": "e"} {
		write(t, filepath.Join(dir, name), domain)
	}
	link(t, dir, filepath.Join(dir, "loop"))
	link(t, "nowhere", filepath.Join(dir, "dangling"))
	for c, want := range map[Dir]string{
		{Path: dir}:                       "[a b c d e]",
		{Path: dir, IgnoreDotFiles: true}: "[a b c]",
		{Path: dir + "/a.yaml"}:           "[a]",
		{Path: t.TempDir()}:               "[]",
		{Path: dir + "/missing"}:          "error",
	} {
		if got := outcome(LoadDir(c)); got != want {
			t.Errorf("%+v: got %s, want %s", c, got, want)
		}
	}
}

func TestFilesBesideTheDirectoryCountIfTheyHaveItsNameAndADot(t *testing.T) {
	both, volume, neither := t.TempDir(), t.TempDir(), t.TempDir()
	for name, domain := range map[string]string{"config/a": "a", "config.yaml": "b", "config.d/c": "c", "configs.yaml": "d", "other/e": "e"} {
		write(t, filepath.Join(both, name), domain)
	}
	project(t, volume, 1, "config.yaml=a", "config.d/b=b", "other.yaml=c")
	write(t, neither+"/limits.yaml", "a")
	for c, want := range map[Dir]string{
		{Path: both + "/config", Beside: true}:         "[a b c]",
		{Path: both + "/config"}:                       "[a]",
		{Path: volume + "/config", Beside: true}:       "[a b]",
		{Path: volume + "/config"}:                     "error",
		{Path: neither + "/config", Beside: true}:      "error",
		{Path: neither + "/gone/config", Beside: true}: "error",
	} {
		if got := outcome(LoadDir(c)); got != want {
			t.Errorf("%+v: got %s, want %s", c, got, want)
		}
	}
}

func TestTheErrorsOfAllFilesAreReported(t *testing.T) {
	dir := t.TempDir()
	for name, domain := range map[string]string{"a": "same", "b": "x\nlimit: 1", "c": "same"} {
		write(t, filepath.Join(dir, name), domain)
	}
	_, err := LoadDir(Dir{Path: dir})
	if got := fmt.Sprint(err); !strings.Contains(got, dir+"/b:2: unknown field") || !strings.Contains(got, dir+`/c:1: domain "same" is also in `+dir+"/a:1") {
		t.Errorf("got %s", got)
	}
}

func TestADirectoryOfSomethingElseIsRefusedUnread(t *testing.T) {
	dir := t.TempDir()
	write(t, dir+"/disk.img", "a")
	must(t, os.Truncate(dir+"/disk.img", bytesMax+1))
	if _, err := LoadDir(Dir{Path: dir}); !strings.Contains(fmt.Sprint(err), "files or 32 MiB") {
		t.Errorf("got %v", err)
	}
}

func TestEachChangeIsReportedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		base := t.TempDir()
		volume := base + "/v1/config"
		updates := make(chan string, 100)
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		go FollowDir(ctx, Dir{Path: base + "/current/config"}, func(t *tree.Tree, err error) { updates <- outcome(t, err) })
		expect := func(step, want string) {
			t.Helper()
			time.Sleep(10*pollInterval + time.Millisecond)
			var got []string
			for len(updates) > 0 {
				got = append(got, <-updates)
			}
			if strings.Join(got, " ") != want {
				t.Errorf("%s: got %q, want %q", step, got, want)
			}
		}
		expect("no directory", "error")
		must(t, os.MkdirAll(volume, 0o700))
		link(t, "v1", base+"/current")
		expect("an empty one", "[]")
		project(t, volume, 1, "a.yaml=a")
		expect("a ConfigMap", "[a]")
		project(t, volume, 2, "a.yaml=a")
		expect("the same again", "")
		project(t, volume, 3, "a.yaml=b", "sub/c.yaml=c")
		expect("a new key", "[b c]")
		project(t, volume, 4, "a.yaml=[")
		expect("a bad file", "error")
		project(t, volume, 5, "d.yaml=d")
		expect("keys that are gone", "[d]")
		write(t, base+"/v2/config/e.yaml", "e")
		link(t, "v2", base+"/current")
		expect("a swapped root", "[e]")
		write(t, base+"/v2/config/e.yaml", "f")
		expect("a file written in place", "[f]")
	})
}

func TestASwapWhileReadingNeverMixesVersions(t *testing.T) {
	dir := t.TempDir()
	swap := func(v int) { project(t, dir, v, fmt.Sprint("a=a", v), fmt.Sprint("b=b", v), fmt.Sprint("c=c", v)) }
	swap(0)
	for v := 1; v <= 100; v++ {
		var swapping sync.WaitGroup
		swapping.Go(func() { swap(v) })
		for range 4 {
			got := outcome(LoadDir(Dir{Path: dir}))
			if got != fmt.Sprintf("[a%d b%[1]d c%[1]d]", v-1) && got != fmt.Sprintf("[a%d b%[1]d c%[1]d]", v) {
				t.Errorf("during swap %d: got %s", v, got)
			}
		}
		swapping.Wait()
	}
}
