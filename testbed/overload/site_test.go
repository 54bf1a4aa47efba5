//go:build overload

package overload

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/subak-io/subak/internal/admin/scaffold"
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
	fleet.Main(m, wan.Isolate)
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
	self, err := os.Executable()
	check(t, err)
	address := fleet.FreeAddress(t)
	fleet.NewMachine(t, "origin", nil).StartServer(t, address, originVariable+"="+address, self)
	return "http://" + address
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// site is the directory in which a user has run subak init, and the nodes that run there.
type site struct {
	*fleet.Machine
	t        *testing.T
	job      string
	nodes    []*fleet.Daemon
	listener string // the first node's address
}

// newSite runs subak init on a new disk of the given size, applies the replacements in edits to the
// shared file, and starts the nodes. Calls must not overlap, or subak init may choose a port twice.
func newSite(t *testing.T, job string, diskBytes int, flags []string, edits ...string) *site {
	disk := t.TempDir()
	check(t, syscall.Mount("tmpfs", disk, "tmpfs", 0, fmt.Sprint("size=", diskBytes)))
	t.Cleanup(func() { _ = syscall.Unmount(disk, syscall.MNT_DETACH) })
	s := &site{Machine: fleet.NewMachine(t, job, nil), t: t, job: job, listener: fleet.FreeAddress(t)}
	s.Dir = disk
	s.Env = []string{"OPENAI_API_KEY=sk-of-the-stalled-origin", fmt.Sprint("GOMEMLIMIT=", memoryLimit)}
	starts := s.Init(t, append([]string{"--job", job, "--listen", s.listener}, flags...)...).Starts()
	s.edit(edits...)
	for _, line := range starts {
		s.nodes = append(s.nodes, s.Daemon(line).Start(t))
	}
	s.awaitReady()
	return s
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

func (s *site) subak(args ...string) string {
	s.t.Helper()
	return s.MustRun(s.t, append([]string{"subak"}, args...)...)
}

func (s *site) read(name string) string { return s.Read(s.t, name) }

// edit changes the shared file in place, which also works on a full disk.
func (s *site) edit(replacements ...string) {
	text := strings.NewReplacer(replacements...).Replace(s.read(scaffold.SharedFile))
	f, err := os.OpenFile(s.Path(scaffold.SharedFile), os.O_WRONLY, 0)
	check(s.t, err)
	_, err = f.WriteString(text)
	check(s.t, errors.Join(err, f.Truncate(int64(len(text))), f.Close()))
}

// teamKey returns the API key of a team, or "" if the job has no teams.
func (s *site) teamKey() string {
	text, _ := os.ReadFile(s.Path(scaffold.TeamFile))
	if found := regexp.MustCompile(`(?m)^search\s+(\S+)`).FindSubmatch(text); found != nil {
		return string(found[1])
	}
	return ""
}

func (s *site) diskUsed() int64 {
	var fs syscall.Statfs_t
	check(s.t, syscall.Statfs(s.Dir, &fs))
	return int64(fs.Blocks-fs.Bfree) * fs.Bsize
}
