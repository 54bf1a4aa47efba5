package manual

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/fleet"
)

const (
	service      = "127.0.0.1:9000"
	defaultAdmin = "127.0.0.1:7947"
	patience     = 90 * time.Second        // for one session, on a very busy machine
	refill       = 1100 * time.Millisecond // pause between attempts, in which the lowest limit refills one request
)

// The directories of the repository and of the manual.
const (
	root = "../../"
	docs = root + "docs/"
)

// clientsGuide needs the installed clients, so make suite NAME=clients follows it.
const clientsGuide = docs + "guides/in-your-code.md"

// cachesGuide needs the caches, so make suite NAME=frontends follows it.
const cachesGuide = docs + "guides/caches.md"

var (
	fenced   = regexp.MustCompile("(?ms)^```(\\w*)\n(.*?)^```$")
	fileName = regexp.MustCompile(`^(?:#|//) ([\w-]+\.\w+)\n`)
	loopback = regexp.MustCompile(`127\.0\.0\.1:\d+`)
)

func TestMain(m *testing.M) {
	exit := rig.BuildSubak()
	exit(m.Run())
}

func follow(t *testing.T, page string) {
	r := newReader(t, page)
	testedElsewhere := append(glob(t, "../proxies/*"), "../sdks/testdata/codex.toml")
	var unused []string
	for _, block := range fenced.FindAllStringSubmatch(page, -1) {
		language, text := block[1], block[2]
		switch name := fileName.FindStringSubmatch(text); {
		case language == "console":
			r.session(r.addressed(text))
			unused = slices.DeleteFunc(unused, func(name string) bool { return strings.Contains(text, name) })
		case name != nil:
			r.save(name[1], text)
			unused = append(unused, name[1])
		case !slices.ContainsFunc(testedElsewhere, func(path string) bool { return read(t, path) == text }):
			t.Errorf("no test runs this block:\n%s", text)
		}
	}
	for _, p := range r.jobs {
		r.expectNoWarning(p)
	}
	for _, name := range unused {
		if filepath.Ext(name) != ".yaml" {
			t.Errorf("no command uses %s", name)
			continue
		}
		if _, err := r.run(step{command: "subak config check " + name}); err != nil {
			t.Error(err)
		}
	}
}

// reader simulates the terminal of someone who follows a page of the manual.
type reader struct {
	t         *testing.T
	dir       string
	env       []string
	addresses map[string]string // actual address for each address on the page
	rig       *rig.Rig
	jobs      []*rig.Process
}

func newReader(t *testing.T, page string) *reader {
	r := &reader{t: t, dir: t.TempDir(), addresses: map[string]string{}, rig: fleet.Rig(t)}
	shown := slices.Compact(slices.Sorted(slices.Values(append(loopback.FindAllString(page, -1), service, defaultAdmin))))
	free, err := rig.FreePorts("127.0.0.1", len(shown))
	if err != nil {
		t.Fatal(err)
	}
	for i, a := range shown {
		r.addresses[a] = free[i]
	}
	serve(t, r.addresses[service])

	// A go.work file lets "go run" import this tree.
	tree, err := filepath.Abs(root)
	if err != nil {
		t.Fatal(err)
	}
	version, _, _ := strings.Cut(strings.TrimPrefix(runtime.Version(), "go"), "-")
	r.save("go.work", fmt.Sprintf("go %s\nuse %q\n", strings.Fields(version)[0], tree))
	r.env = append(rig.CleanEnv(), "SUBAK_ADMIN="+r.addresses[defaultAdmin], "no_proxy=127.0.0.1",
		"GOWORK="+filepath.Join(r.dir, "go.work"), "CGO_ENABLED=0", "GOFLAGS=-trimpath",
		"PATH="+filepath.Dir(rig.Subak())+string(os.PathListSeparator)+os.Getenv("PATH"))
	return r
}

// serve starts the backend for a page's examples. It responds to every request as a language model
// API would.
func serve(t *testing.T, address string) {
	l, err := net.Listen("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	s := &http.Server{ReadHeaderTimeout: patience, Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, `{"usage":{"prompt_tokens":12,"completion_tokens":30,"total_tokens":42}}`+"\n")
	})}
	go func() { _ = s.Serve(l) }()
	t.Cleanup(func() { _ = s.Close() })
}

func (r *reader) addressed(text string) string {
	return loopback.ReplaceAllStringFunc(text, func(a string) string { return r.addresses[a] })
}

func (r *reader) save(name, text string) {
	if name == "subak.yaml" { // the default admin port may be taken
		text += "admin: {listen: \"" + defaultAdmin + "\"}\n"
	}
	if err := os.WriteFile(filepath.Join(r.dir, name), []byte(r.addressed(text)), 0o600); err != nil {
		r.t.Fatal(err)
	}
}

// step is a command, and the output lines that the page shows below it.
type step struct {
	command string
	shown   []string
}

func (r *reader) session(text string) {
	var steps []step
	for _, part := range strings.Split("\n"+strings.TrimSpace(text), "\n$ ")[1:] {
		lines := strings.Split(part, "\n")
		command, background := strings.CutSuffix(lines[0], " &")
		jobs, kill := strings.CutPrefix(command, "kill ")
		if strings.HasPrefix(command, "subak init") {
			r.initialize(step{command, lines[1:]}, text)
			continue
		}
		if setting, ok := strings.CutPrefix(command, "export "); ok {
			r.export(setting)
			continue
		}
		if !background && !kill {
			steps = append(steps, step{command, lines[1:]})
			continue
		}
		r.repeat(steps)
		steps = nil
		if kill {
			r.stop(jobs)
		} else {
			r.start(command)
		}
	}
	r.repeat(steps)
}

func (r *reader) start(command string) {
	p, err := r.rig.Start(rig.Launch{Name: command, Path: "/bin/sh", Env: r.env, Args: []string{"-c", `cd "$0" && exec env ` + command, r.dir}})
	if err != nil {
		r.t.Fatal(err)
	}
	r.jobs = append(r.jobs, p)
}

// export sets a variable for all later commands.
func (r *reader) export(setting string) {
	out, err := r.run(step{command: "printf %s " + setting})
	if err != nil {
		r.t.Fatal(err)
	}
	r.env = append(r.env, out)
}

// stop stops the given background jobs or, with -HUP, makes them reload. With -9, it kills them.
func (r *reader) stop(jobs string) {
	jobs, reload := strings.CutPrefix(jobs, "-HUP ")
	jobs, crash := strings.CutPrefix(jobs, "-9 ")
	for job := range strings.FieldsSeq(jobs) {
		n, err := strconv.Atoi(strings.TrimPrefix(job, "%"))
		if err != nil || n < 1 || n > len(r.jobs) {
			r.t.Fatalf("there is no job %s", job)
		}
		p := r.jobs[n-1]
		r.expectNoWarning(p)
		if crash {
			p.Kill()
			continue
		}
		if reload && p.Signal(syscall.SIGHUP) == nil {
			continue
		}
		if ended, err := p.Ended(); ended || p.Stop(patience) {
			r.t.Fatalf("%s did not run until it was stopped: %v\n%s", p.Name(), err, r.logs())
		}
	}
}

var (
	runsNode   = regexp.MustCompile(`^(.*\bsubak) run\b`)
	configFlag = regexp.MustCompile(` (-c|--config) \S+`)
)

// expectNoWarning asks the node of a job, if that is one and still runs.
func (r *reader) expectNoWarning(p *rig.Process) {
	program := runsNode.FindStringSubmatch(p.Name())
	if ended, _ := p.Ended(); ended || program == nil {
		return
	}
	out, _ := r.run(step{command: program[1] + " status" + strings.Join(configFlag.FindAllString(p.Name(), -1), "") + " || true"})
	if !strings.Contains(out, "\nready ") || strings.Contains(out, "\nWARNING ") {
		r.t.Errorf("the status of %s:\n%s", p.Name(), out)
	}
}

func (r *reader) repeat(steps []step) {
	ctx, cancel := context.WithTimeout(r.t.Context(), patience)
	defer cancel()
	for {
		err := r.try(steps)
		if err == nil {
			return
		}
		select {
		case <-ctx.Done():
			r.t.Fatalf("%v\n%s", err, r.logs())
		case <-time.After(refill):
		}
	}
}

func (r *reader) try(steps []step) error {
	for _, s := range steps {
		if _, err := r.run(s); err != nil {
			return err
		}
	}
	return nil
}

func (r *reader) run(s step) (string, error) {
	cmd := exec.CommandContext(r.t.Context(), "/bin/sh", "-c", s.command)
	cmd.Dir, cmd.Env = r.dir, r.env
	out, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("$ %s: %w\n%s", s.command, err, out)
	}
	if line := missing(s.shown, string(out)); line != "" {
		return "", fmt.Errorf("$ %s\ndoes not print\n%s\nbut\n%s", s.command, line, out)
	}
	return string(out), nil
}

// initialize runs subak init once, and checks that the session starts nodes with the commands that
// it prints. It then replaces the ports in the generated files with reserved ones, because another
// page's test may pick the same ports.
func (r *reader) initialize(s step, session string) {
	out, err := r.run(s)
	if err != nil {
		r.t.Fatal(err)
	}
	for line := range strings.Lines(loopback.ReplaceAllString(session, "ADDRESS")) {
		if strings.Contains(line, "subak run") && !strings.Contains(loopback.ReplaceAllString(out, "ADDRESS"), strings.TrimSpace(line[1:])) {
			r.t.Errorf("subak init does not print %s", line)
		}
	}
	moved := map[string]string{r.addresses[service]: r.addresses[service]}
	if !strings.Contains(s.command, "--nodes") { // a single node has the addresses that the page shows
		moved[loopback.FindString(out)] = r.addresses["127.0.0.1:8080"]
		r.env = append(r.env, "SUBAK_ADMIN_LISTEN="+r.addresses[defaultAdmin])
	}
	for _, path := range glob(r.t, filepath.Join(r.dir, "*.yaml")) {
		text := loopback.ReplaceAllStringFunc(read(r.t, path), func(a string) string {
			if moved[a] == "" {
				free, err := rig.FreePorts("127.0.0.1", 1)
				if err != nil {
					r.t.Fatal(err)
				}
				moved[a] = free[0]
			}
			return moved[a]
		})
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			r.t.Fatal(err)
		}
	}
}

func (r *reader) logs() (all string) {
	for _, path := range glob(r.t, filepath.Join(r.dir, "*.log")) {
		all += filepath.Base(path) + ":\n" + read(r.t, path)
	}
	return all
}

// missing returns the first line of shown that does not appear in out in order, or "" if all do.
// Differences in whitespace are ignored.
func missing(shown []string, out string) string {
	tidy := func(s string) string { return strings.Join(strings.Fields(s), " ") }
	rest := strings.Split(out, "\n")
	for _, line := range shown {
		pattern := regexp.MustCompile("^" + regexp.MustCompile(` ?\\\.\\\.\\\. ?`).ReplaceAllString(regexp.QuoteMeta(tidy(line)), ".*") + "$")
		i := slices.IndexFunc(rest, func(s string) bool { return pattern.MatchString(tidy(s)) })
		if i < 0 {
			return line
		}
		rest = rest[i+1:]
	}
	return ""
}

func TestOutputMustHaveTheShownLinesWholeAndInOrder(t *testing.T) {
	const out = "200\n429\nrate   10/s of 30/s\n"
	for shown, want := range map[string]string{
		"200\nrate ... of 30/s": "",
		"429\n200":              "200",
		"429\n429":              "429",
		"rate 10/s":             "rate 10/s",
	} {
		if got := missing(strings.Split(shown, "\n"), out); got != want {
			t.Errorf("%q: got %q, want %q", shown, got, want)
		}
	}
}

func glob(t *testing.T, pattern string) []string {
	paths, err := filepath.Glob(pattern)
	if err != nil {
		t.Fatal(err)
	}
	return paths
}

func read(t *testing.T, path string) string {
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
