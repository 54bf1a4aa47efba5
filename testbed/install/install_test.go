//go:build install

// Package install tests the ways in which Go users install Subak, using a local git repository
// created from the working tree. Run it with make suite NAME=install.
package install

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/fleet"
)

const module = "github.com/subak-io/subak"

// user is a simulated Go user. Its private home directory has a git configuration, a module cache
// and a clone in ./subak.
type user struct {
	t    *testing.T
	home string
	env  []string
}

func (u *user) must(err error) {
	u.t.Helper()
	if err != nil {
		u.t.Fatal(err)
	}
}

// sh runs shell commands in a subdirectory of the user's home directory, and returns their standard
// output.
func (u *user) sh(dir, commands string) string {
	u.t.Helper()
	var stderr strings.Builder
	cmd := exec.Command("bash", "-euo", "pipefail", "-c", commands)
	cmd.Dir = filepath.Join(u.home, dir)
	cmd.Env = u.env
	cmd.Stderr = &stderr
	u.must(os.MkdirAll(cmd.Dir, 0o755))
	out, err := cmd.Output()
	if err != nil {
		u.t.Fatalf("%s: %v\n%s%s", commands, err, out, &stderr)
	}
	return strings.TrimSpace(string(out))
}

func newUser(t *testing.T) *user {
	u := &user{t: t, home: t.TempDir()}
	tree, err := filepath.Abs("../..")
	u.must(err)
	u.env = append(rig.CleanEnv(), "TREE="+tree, "PROGRAM="+tree+"/testbed/install/testdata/main.go")
	u.env = append(u.env,
		"RELEASED="+u.sh("", `"$TREE/scripts/released.sh"`),
		// Dependencies come from this machine's module cache, which is only read.
		"GOPROXY="+u.sh("", `echo "file://$(go env GOMODCACHE)/cache/download,$(go env GOPROXY | sed 's/direct$/off/')"`),
		"GOMODCACHE="+u.home+"/modules", "GOBIN="+u.home+"/bin", "GOPRIVATE=github.com/subak-io", "GOSUMDB=off",
		"GOFLAGS=-trimpath -modcacherw -buildvcs=auto -ldflags=-s", "CGO_ENABLED=0", "GOWORK=off",
		"GIT_CONFIG_GLOBAL="+u.home+"/gitconfig", "GIT_CONFIG_NOSYSTEM=1", "GIT_ALLOW_PROTOCOL=file",
		// Fixed dates give the same tree the same module version, so a second run hits the build
		// cache.
		"GIT_AUTHOR_DATE=2026-01-01T00:00:00Z", "GIT_COMMITTER_DATE=2026-01-01T00:00:00Z")
	u.sh("subak", `git config --global user.name test; git config --global user.email test@example.com
		git config --global url."file://$PWD".insteadOf https://`+module+`
		git init -q; git --work-tree="$TREE" add -A; git commit -qm tree; git reset -q --hard`)
	return u
}

func TestInstalledAndEmbeddedNodesShareOneLimit(t *testing.T) {
	u := newUser(t)
	commit := u.sh("subak", "git rev-parse HEAD")[:12]
	version := "v0.0.0-20260101000000-" + commit

	t.Log("go install")
	out := u.sh("empty", "go install "+module+"/cmd/subak@latest; ../bin/subak version")
	if !regexp.MustCompile(version + `\nrevision +` + commit).MatchString(out) {
		t.Errorf("subak version does not name %s and its commit:\n%s", version, out)
	}

	t.Log("go get, in a program that has a version and a commit itself")
	u.sh("new", `go mod init example.com/service; go get `+module+`
		cp "$PROGRAM" .
		git init -q; git add -A; git commit -qm service; git tag v1.9.0
		go build -o ../bin/embedded`)

	t.Log("a replace directive that names a checkout, or the source of the last release")
	for name, source := range map[string]string{"checkout": "../subak", "released": "$RELEASED/src"} {
		u.sh(name, `go mod init example.com/service; cp "$PROGRAM" .; go mod edit -replace "`+module+`=`+source+`"
			GIT_ALLOW_PROTOCOL=none go mod tidy; go build -o ../bin/`+name)
	}

	fetched := fmt.Sprintf("revision=%q,version=%q", commit, version)
	u.runCluster([]program{{"subak", fetched}, {"embedded", fetched}, {"checkout", `version="(devel)"`}, {name: "released"}})
}

// program is the name of a binary in bin, and the labels that its budget_build_info metric must
// have.
type program struct{ name, build string }

// runCluster runs the programs as one cluster. Each program in turn must borrow capacity from its
// peers, admit requests up to the limit and refuse the excess.
func (u *user) runCluster(programs []program) {
	var roster, seeds []string
	f := fleet.New(u.t, "")
	for _, p := range programs {
		roster, seeds = append(roster, "{name: "+p.name+"}"), append(seeds, f.Node(p.name).Gossip)
	}
	nodes := f.Nodes()
	for _, n := range nodes {
		args := []string{n.File, n.Name, n.Listener}
		text := fmt.Sprintf(`cluster: {name: install, state: new}
gossip: {listen: %q, seeds: ["%s"], keys: [%q], profile: local, tick: 100ms, term: 1s}
admin: {listen: %q}
nodes: [%s]
budgets: [{name: origin, limit: 10/s, classes: [{name: high, reserve: 90%%}, {name: low, reserve: 10%%}]}]
`, n.Gossip, strings.Join(seeds, `", "`), f.Key, n.AdminAddress, strings.Join(roster, ", "))
		if n.Name == "subak" {
			args = []string{"run", "--config", n.File, "--node", n.Name}
			text += fmt.Sprintf("listeners: [{name: edge, listen: $LISTENER, backends: [{url: 'http://%s'}], default: {budget: origin, class: high}}]", fleet.Origin(u.t, nil))
		}
		n.Configure(text)
		n.Launch(fleet.Options{Binary: u.home + "/bin/" + n.Name, Args: args})
	}
	for i, p := range programs {
		answers, share, metrics := map[int]int{}, 0.0, rig.Metrics("")
		deadline := time.Now().Add(time.Minute)
		for pace := time.Tick(50 * time.Millisecond); answers[200] == 0 || answers[429] == 0 || share < 5; <-pace {
			if !nodes[i].Running() || time.Now().After(deadline) {
				u.t.Fatalf("%s: answers %v, share %v/s", p.name, answers, share)
			}
			for range 5 {
				answers[fleet.Get(&http.Client{Timeout: time.Minute}, fmt.Sprint("http://", nodes[i].Listener, "/", rand.Uint64()), nil)]++
			}
			metrics = nodes[i].Metrics()
			share, _ = metrics.Sum("budget_share_rate")
		}
		build := regexp.MustCompile(`(?m)^budget_build_info.*`).FindString(string(metrics))
		u.t.Logf("%-8s admitted %d, refused %d, share %.1f of 10/s %s", p.name, answers[200], answers[429], share, build)
		if !strings.Contains(build, p.build) {
			u.t.Errorf("%s: budget_build_info lacks %s", p.name, p.build)
		}
	}
}
