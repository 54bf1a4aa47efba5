package cli

import (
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
	"time"

	"github.com/subak-io/subak/internal/sim/rig"
)

// process is a node that runs in a separate process. Its configuration file is mounted as
// Kubernetes mounts a ConfigMap: the file is a symlink to ..data/subak.yaml, and ..data is a
// symlink to the current version's directory.
type process struct {
	t                *testing.T
	dir, file, admin string
	env, flags       []string
	cmd              *exec.Cmd
	staysUnready     bool
}

const withListener = loneNode + `listeners: [{name: edge, listen: "127.0.0.1:0", check: {enabled: true}, default: {budget: origin, class: a}}]
`

// launch starts a node in a separate process, with a limit of 64 open files. The node runs until
// the test ends.
func launch(t *testing.T, text string, flags ...string) *process {
	t.Helper()
	p := &process{t: t, flags: flags}
	p.launch(text)
	return p
}

func (p *process) launch(text string) {
	p.t.Helper()
	p.dir = p.t.TempDir()
	p.file = filepath.Join(p.dir, "subak.yaml")
	p.must(os.Symlink("..data/subak.yaml", p.file))
	p.deploy(text)
	p.start()
}

func (p *process) start() {
	p.t.Helper()
	log, err := os.Create(filepath.Join(p.dir, "log"))
	p.must(err)
	defer log.Close()
	args := []string{"-c", `ulimit -n 64 && exec "$@"`, "sh", os.Args[0], "run", "-c", p.file, "--node", "ams", "--admin-listen", "127.0.0.1:0"}
	cmd := exec.Command("sh", append(args, p.flags...)...)
	cmd.Env, cmd.Stderr = append(append(rig.CleanEnv(), p.env...), envMain+"=1"), log
	p.must(cmd.Start())
	p.cmd = cmd
	p.t.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })
	p.admin = p.await(p.log, `admin=(\S+) `)[1]
	if !p.staysUnready {
		p.await(p.status, `ready +yes`)
	}
}

func (p *process) must(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

// deploy replaces the file by swapping the link to its directory.
func (p *process) deploy(text string) {
	p.t.Helper()
	version, err := os.MkdirTemp(p.dir, "..version")
	p.must(err)
	p.must(os.WriteFile(filepath.Join(version, "subak.yaml"), []byte(text), 0o600))
	p.must(os.Symlink(version, filepath.Join(p.dir, "..next")))
	p.must(os.Rename(filepath.Join(p.dir, "..next"), filepath.Join(p.dir, "..data")))
}

func (p *process) hangUp(text string) {
	p.t.Helper()
	p.deploy(text)
	p.must(p.cmd.Process.Signal(syscall.SIGHUP))
}

// await calls read until its result matches the pattern, and returns the match and its groups.
func (p *process) await(read func() string, pattern string) []string {
	p.t.Helper()
	return awaitMatch(p.t, read, pattern, p.log)
}

// awaitMatch polls read until its result matches, and shows the log if it never does.
func awaitMatch(t *testing.T, read func() string, pattern string, log func() string) []string {
	t.Helper()
	re, end := regexp.MustCompile("(?s)"+pattern), time.Now().Add(30*time.Second)
	for poll := time.Tick(20 * time.Millisecond); ; <-poll {
		got := read()
		if found := re.FindStringSubmatch(got); found != nil {
			return found
		}
		if time.Now().After(end) {
			t.Fatalf("never saw %q in\n%s\nlog:\n%s", pattern, got, log())
		}
	}
}

func (p *process) log() string {
	text, err := os.ReadFile(filepath.Join(p.dir, "log"))
	p.must(err)
	return string(text)
}

// run runs a command against the node and returns its exit code and output.
func (p *process) run(args ...string) string {
	r := subak(p.t, nil, append(args, "--admin", p.admin, "--timeout", "20s")...)
	return fmt.Sprintf("exit %d\n%s%s", r.code, r.out, r.err)
}

func (p *process) status() string  { return p.run("status") }
func (p *process) metrics() string { return p.scrape("localhost") }

func (p *process) scrape(host string) string {
	r, err := http.NewRequestWithContext(p.t.Context(), http.MethodGet, "http://"+p.admin+"/metrics", nil)
	p.must(err)
	r.Host, r.Close = host, true
	resp, err := http.DefaultClient.Do(r)
	p.must(err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	p.must(err)
	return resp.Status + "\n" + string(body)
}

func limited(to string) string { return strings.Replace(loneNode, "100/s", to, 1) }

func TestAWatchedConfigMapIsFollowedThroughAMistakeAndBack(t *testing.T) {
	t.Parallel()
	p := launch(t, loneNode, "--watch")
	p.deploy(limited("200/s"))
	p.await(p.status, `^exit 0.*the file is watched.*BUDGET origin: 200/s`)
	p.deploy(limited("plenty"))
	p.await(p.status, `^exit 1.*RELOAD.*BUDGET origin: 200/s`)
	p.deploy(loneNode)
	p.await(p.status, `^exit 0.*BUDGET origin: 100/s`)
	p.await(p.metrics, `reloads_total{result="failure"} 1\n.*reloads_total{result="success"} 2\n`)
}

func TestAFailedReloadShowsUntilOneSucceeds(t *testing.T) {
	t.Parallel()
	p := launch(t, loneNode)
	p.hangUp(limited("plenty"))
	p.await(p.status, `^exit 1.*the last good configuration stays in force.*subak.yaml:7.*BUDGET origin: 100/s`)
	p.await(p.metrics, `\nbudget_config_last_reload_successful 0`)
	p.hangUp(strings.Replace(withListener, `edge, listen: "127.0.0.1:0"`, "edge, listen: "+p.admin, 1))
	p.await(p.status, `^exit 1.*listeners are not in force.*address already in use`)
	p.hangUp(loneNode + "log: {format: json}\n")
	p.await(p.status, `^exit 0.*need a restart: log.format\.\n`)
	p.await(p.metrics, `\nbudget_config_last_reload_successful 1.*\nbudget_config_restart_needed 1`)
}

func TestReloadAppliesARestoredFileButNotAnOutdatedOne(t *testing.T) {
	t.Parallel()
	p := launch(t, loneNode)
	for _, limit := range []string{"200/s", "100/s"} {
		p.hangUp(limited(limit))
		p.await(p.status, `^exit 0.*, in force.*BUDGET origin: `+limit)
	}
	other := filepath.Join(p.dir, "other.yaml")
	p.must(os.WriteFile(other, []byte(limited("300/s")), 0o600))
	p.run("apply", "-f", other, "--wait")
	p.hangUp(loneNode)
	command := p.await(p.status, `^exit 1.*go back to it:\s+subak ([^\n]*).*BUDGET origin: 300/s`)[1]
	p.run(strings.Fields(command)...)
	p.await(p.status, `^exit 0.*BUDGET origin: 100/s`)
}

func TestAReloadChangesTheLogLevel(t *testing.T) {
	t.Parallel()
	p := launch(t, loneNode)
	p.hangUp(limited("200/s") + "log: {level: error}\n")
	p.await(p.status, `, in force.*BUDGET origin: 200/s`)
	p.hangUp(limited("300/s"))
	p.await(p.log, `level=INFO[^\n]*-> 300/s`)
	if log := p.log(); strings.Contains(log, "-> 200/s") || strings.Contains(log, "next start") {
		t.Errorf("the level was not raised at once:\n%s", log)
	}
}

func TestAScraperMayUseTheNamesInAdminHosts(t *testing.T) {
	t.Parallel()
	p := launch(t, loneNode+"admin: {hosts: [Ams.Example]}\n")
	p.await(func() string { return p.scrape("ams.example:7947") }, `^200`)
	p.await(func() string { return p.scrape("fra.example") }, `^421.*fra.example.*admin\.hosts`)
	for _, host := range []string{"ams.example:7947", "http://ams.example", "*.example"} {
		if got := subak(t, nil, "config", "check", p.file, "--admin-hosts", host); !strings.Contains(got.out, "is not a host name") {
			t.Errorf("%s: %+v", host, got)
		}
	}
}

// withExtraConnection wraps read so that every call first opens another connection to the listener.
// The connection uses up any file descriptor that the node freed in the meantime, such as that of
// an earlier status request.
func (p *process) withExtraConnection(listener string, read func() string) func() string {
	return func() string {
		c, err := net.Dial("tcp", listener)
		p.must(err)
		p.t.Cleanup(func() { c.Close() })
		return read()
	}
}

func TestANodeWithoutFileDescriptorsSaysSoAndStaysLive(t *testing.T) {
	t.Parallel()
	p := launch(t, strings.Replace(withListener, "check:", "limits: {header_timeout: 1h}, check:", 1))
	listener := p.await(p.log, `listener=edge address=(\S+)`)[1]
	for range 100 {
		c, err := net.Dial("tcp", listener)
		p.must(err)
		defer c.Close()
	}
	p.await(p.withExtraConnection(listener, p.log), `out of file descriptors \(the limit is 64\)`)
	if got := p.run("health", "--live"); !strings.HasPrefix(got, "exit 0") {
		t.Fatal(got)
	}
	p.await(p.status, `ALARM +out of file descriptors`)
	p.await(p.metrics, `budget_node_alarm{kind="descriptors"} 1`)
	if log := p.log(); strings.Count(log, "file descriptors")+strings.Count(log, "too many open files") != 1 {
		t.Errorf("want one line in\n%s", log)
	}
}
