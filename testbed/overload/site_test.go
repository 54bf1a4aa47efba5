//go:build overload

package overload

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/subak-io/subak/internal/admin/scaffold"
	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/fleet"
	"github.com/subak-io/subak/testbed/wan"
)

const (
	// memoryLimit is that of the Helm chart. Nodes get it as GOMEMLIMIT, which unlike a cgroup needs
	// no privilege, and the tests compare it with their peak resident memory.
	memoryLimit = 512 << 20
	// originVariable makes the test binary act as a stalled origin. In a process of its own, the
	// origin's connections do not count against the descriptors of the clients.
	originVariable = "SUBAK_STALLED_ORIGIN"
)

func TestMain(m *testing.M) {
	if address := os.Getenv(originVariable); address != "" {
		fmt.Println(http.ListenAndServe(address, http.HandlerFunc(stall)))
		os.Exit(1)
	}
	if err := wan.Isolate(); err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
	fleet.Main(m)
}

// stall responds only to requests that have the header X-Healthy.
func stall(w http.ResponseWriter, r *http.Request) {
	io.Copy(io.Discard, r.Body)
	if r.Header.Get("X-Healthy") == "" {
		<-r.Context().Done()
	}
	w.Header().Set("Content-Type", "application/json")
	io.WriteString(w, `{"usage":{"total_tokens":10}}`)
}

func stalledOrigin(t *testing.T) (url string) {
	free, err := rig.FreePorts("127.0.0.1", 1)
	check(t, err)
	p, err := fleet.Rig(t).Start(rig.Launch{Name: "origin", Path: "/proc/self/exe", Env: []string{originVariable + "=" + free[0]}})
	check(t, err)
	check(t, p.Await(t.Context(), "its port", func() bool {
		c, err := net.Dial("tcp", free[0])
		return err == nil && c.Close() == nil
	}))
	return "http://" + free[0]
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// site is the directory in which a user has run subak init, and the nodes that run there.
type site struct {
	t        *testing.T
	rig      *rig.Rig
	job      string
	dir      string
	env      []string
	starts   []string // the command for each node
	nodes    []*rig.Process
	listener string // the first node's address
}

// newSite runs subak init on a new disk of the given size, applies the replacements in edits to the
// shared file, and starts the nodes. Calls must not overlap, or subak init may choose a port twice.
func newSite(t *testing.T, job string, diskBytes int, flags []string, edits ...string) *site {
	s := &site{t: t, job: job, dir: t.TempDir()}
	check(t, syscall.Mount("tmpfs", s.dir, "tmpfs", 0, fmt.Sprint("size=", diskBytes)))
	t.Cleanup(func() { _ = syscall.Unmount(s.dir, syscall.MNT_DETACH) })
	s.rig = fleet.Rig(t)
	check(t, os.Symlink(cmp.Or(os.Getenv("SUBAK_BINARY"), rig.Subak()), filepath.Join(s.rig.Dir, "subak")))
	s.env = append(rig.CleanEnv(), "OPENAI_API_KEY=sk-of-the-stalled-origin", fmt.Sprint("GOMEMLIMIT=", memoryLimit), "PATH="+s.rig.Dir+":"+os.Getenv("PATH"))

	free, err := rig.FreePorts("127.0.0.1", 1)
	check(t, err)
	s.listener = free[0]
	var done struct{ Steps []scaffold.Step }
	check(t, json.Unmarshal([]byte(s.subak(append([]string{"init", "--json", "--yes", "--job", job, "--listen", s.listener}, flags...)...)), &done))
	s.edit(edits...)
	s.starts, s.nodes = done.Steps[0].Commands, make([]*rig.Process, len(done.Steps[0].Commands))
	for i := range s.starts {
		s.start(i)
	}
	s.awaitReady()
	return s
}

func (s *site) start(i int) {
	var err error
	command := "cd " + s.dir + " && exec env " + strings.TrimSuffix(s.starts[i], "&")
	s.nodes[i], err = s.rig.Start(rig.Launch{Name: fmt.Sprintf("%s, node %d", s.job, i+1), Path: "/bin/sh", Args: []string{"-c", command}, Env: s.env})
	check(s.t, err)
	s.starts[i] = strings.Replace(s.starts[i], " --bootstrap", "", 1)
}

// fileOf returns the file that has the admin address of node i.
func (s *site) fileOf(i int) string {
	if len(s.nodes) == 1 {
		return scaffold.SharedFile
	}
	return fmt.Sprintf("n%d.yaml", i+1)
}

func (s *site) awaitReady() {
	s.t.Helper()
	for i := range s.nodes {
		s.subak("health", "--wait", "-c", s.fileOf(i))
	}
}

// try runs a command in the site's directory, and returns its standard output.
func (s *site) try(args ...string) (string, error) {
	cmd := exec.Command(filepath.Join(s.rig.Dir, "subak"), args...)
	cmd.Dir, cmd.Env = s.dir, s.env
	out, err := cmd.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		err = fmt.Errorf("%s: subak %s: %w\n%s%s", s.job, strings.Join(args, " "), err, out, exit.Stderr)
	}
	return string(out), err
}

func (s *site) subak(args ...string) string {
	s.t.Helper()
	out, err := s.try(args...)
	check(s.t, err)
	return out
}

func (s *site) read(name string) string {
	text, err := os.ReadFile(filepath.Join(s.dir, name))
	check(s.t, err)
	return string(text)
}

// edit changes the shared file in place, which also works on a full disk.
func (s *site) edit(replacements ...string) {
	text := strings.NewReplacer(replacements...).Replace(s.read(scaffold.SharedFile))
	f, err := os.OpenFile(filepath.Join(s.dir, scaffold.SharedFile), os.O_WRONLY, 0)
	check(s.t, err)
	_, err = f.WriteString(text)
	check(s.t, errors.Join(err, f.Truncate(int64(len(text))), f.Close()))
}

// teamKey returns the API key of a team, or "" if the job has no teams.
func (s *site) teamKey() string {
	text, _ := os.ReadFile(filepath.Join(s.dir, scaffold.TeamFile))
	if found := regexp.MustCompile(`(?m)^search\s+(\S+)`).FindSubmatch(text); found != nil {
		return string(found[1])
	}
	return ""
}

func (s *site) diskUsed() int64 {
	var fs syscall.Statfs_t
	check(s.t, syscall.Statfs(s.dir, &fs))
	return int64(fs.Blocks-fs.Bfree) * fs.Bsize
}
