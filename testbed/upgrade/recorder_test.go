//go:build upgrade

package upgrade

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/subak-io/subak/testbed/fleet"
	"github.com/subak-io/subak/testbed/frozen"
)

// recorder writes a case of package frozen, which is named after the subtest. The release takes each step
// before it is recorded, from the same data, so the case demands only what the release itself yields.
type recorder struct {
	frozen.Case
	t        *testing.T
	f        *fleet.Fleet
	programs map[string]string // by node
}

// frozenStem returns the path of a case's files, without their extensions.
func frozenStem(old release, name string) string {
	return filepath.Join("../frozen/testdata", filepath.Base(filepath.Dir(old.binary))[:8], name)
}

// newRecorder returns a recorder that saves its case if the test passes.
func newRecorder(t *testing.T, old release, f *fleet.Fleet) *recorder {
	r := &recorder{Case: frozen.Case{Time: time.Now().UTC(), Files: map[string][]byte{}}, t: t, f: f}
	t.Cleanup(func() {
		for name, content := range r.Files {
			if bytes.Contains(content, []byte(os.TempDir()+"/")) {
				t.Errorf("%s has a path of this machine:\n%q", name, content)
			}
		}
		if !t.Failed() {
			must(t, r.Save(frozenStem(old, filepath.Base(t.Name()))))
		}
	})
	return r
}

// recordDisks copies the data directories of a cluster whose nodes are all down. The caller then starts them.
func recordDisks(t *testing.T, old release, f *fleet.Fleet) *recorder {
	r := newRecorder(t, old, f)
	for _, n := range f.Nodes() {
		if _, err := os.Stat(n.DataDir); err == nil {
			r.addDir(n.Name, n.DataDir)
		}
	}
	return r
}

func (r *recorder) addDir(name, dir string) {
	must(r.t, fs.WalkDir(os.DirFS(dir), ".", func(path string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() && filepath.Ext(path) != ".reserve" { // those only reserve space, with random bytes
			r.Files[name+"/"+path], err = os.ReadFile(filepath.Join(dir, path))
		}
		return err
	}))
}

// addNodes records the running nodes and their configuration.
func (r *recorder) addNodes() {
	r.Files["base.yaml"] = fmt.Appendf(nil, "cluster: {name: fleet}\ngossip: {profile: lan, keys: [%q]}\n", r.f.Key)
	for _, n := range r.f.Running() {
		r.Nodes = append(r.Nodes, frozen.Node{Name: n.Name, Gossip: n.Gossip, Admin: n.AdminAddress, Listener: n.Listener, Program: r.programs[n.Name]})
		r.addConfig(n.Name+".yaml", n)
	}
}

// addConfig records a node's present configuration file, and the files that it names.
func (r *recorder) addConfig(name string, n *fleet.Node) {
	text := strings.ReplaceAll(read(r.t, n.File), n.DataDir, frozen.Dir+"/"+n.Name)
	text = regexp.MustCompile(regexp.QuoteMeta(os.TempDir())+`/[^"]+`).ReplaceAllStringFunc(text, func(path string) string {
		copied := "files/" + filepath.Base(filepath.Dir(path)) + strings.TrimSuffix(filepath.Ext(path), ".yaml")
		r.Files[copied] = []byte(read(r.t, path))
		return frozen.Dir + "/" + copied
	})
	r.Files[name] = []byte(text)
}

// take has the release take a step, whose response must contain the JSON want unless that is empty. It records
// the step, and adds to its expectation what the release has reported at the paths, such as "lines.team".
func (r *recorder) take(s frozen.Step, want string, paths ...string) {
	r.t.Helper()
	if r.Nodes == nil {
		r.addNodes()
	}
	if want != "" {
		must(r.t, json.Unmarshal([]byte(want), &s.Want))
	}
	body, err := r.Send(r.t.Context(), (&net.Dialer{}).DialContext, s)
	must(r.t, err)
	r.Steps = append(r.Steps, s)
	if len(paths) > 0 {
		var reported any
		must(r.t, json.Unmarshal(body, &reported))
		s.Want = pick(reported, "", func(path string) bool { return slices.Contains(paths, path) })
		if s.Want == nil {
			r.t.Fatalf("the response has none of %q:\n%s", paths, body)
		}
		r.Steps = append(r.Steps, s)
	}
}

// pick returns the parts of decoded JSON whose paths are chosen, or nil if there are none.
func pick(v any, path string, chosen func(path string) bool) any {
	if chosen(path) {
		return v
	}
	switch v := v.(type) {
	case map[string]any:
		fields := map[string]any{}
		for name, value := range v {
			if picked := pick(value, strings.TrimPrefix(path+"."+name, "."), chosen); picked != nil {
				fields[name] = picked
			}
		}
		if len(fields) > 0 {
			return fields
		}
	case []any:
		var elements []any
		for _, value := range v {
			if picked := pick(value, path, chosen); picked != nil {
				elements = append(elements, picked)
			}
		}
		if elements != nil {
			return elements
		}
	}
	return nil
}

// reports awaits a response of the first node's admin API. The request is a method, a path, and perhaps JSON.
func (r *recorder) reports(request, want string, paths ...string) {
	r.t.Helper()
	route, body := splitRequest(request)
	r.take(frozen.Step{Node: r.f.Running()[0].Name, Admin: route, Body: body, Poll: true}, want, paths...)
}

func splitRequest(request string) (route, body string) {
	if i := strings.Index(request, " {"); i >= 0 {
		return request[:i], request[i+1:]
	}
	return request, ""
}

// allHave awaits a status at each node.
func (r *recorder) allHave(want string) {
	r.t.Helper()
	for _, n := range r.f.Running() {
		r.take(frozen.Step{Node: n.Name, Admin: "GET /v1/status", Poll: true}, want)
	}
}

// allServe waits until the nodes serve, and count keys together if they have key limits.
func (r *recorder) allServe() {
	r.t.Helper()
	r.allHave(`{"ready": true, "epoch": {"active": true}}`)
	if nodes := r.f.Running(); nodes[0].Status().Keys != nil {
		r.allHave(fmt.Sprintf(`{"keys": {"state": "serving", "live": %d, "strict_serves": true}}`, len(nodes)))
	}
}

// next returns the nodes in turn.
func (r *recorder) next() string {
	nodes := r.f.Running()
	return nodes[len(r.Steps)%len(nodes)].Name
}

// decides sends one request to the limit API.
func (r *recorder) decides(route, body, want string) {
	r.t.Helper()
	r.take(frozen.Step{Node: r.next(), Listener: "POST /v1/" + route, Body: body}, want)
}

// serves sends a request for a page n times.
func (r *recorder) serves(p pageRequest, n int) {
	r.t.Helper()
	for range n {
		r.take(frozen.Step{Node: r.next(), Listener: "GET " + p.path, Header: p.header()}, "")
	}
}

// refuses sends a request for a page from a client that cannot be challenged.
func (r *recorder) refuses(p pageRequest) {
	r.t.Helper()
	header := p.header()
	delete(header, "Accept")
	r.take(frozen.Step{Node: r.next(), Listener: "GET " + p.path, Header: header, Status: http.StatusTooManyRequests}, "")
}

// reloads gives a node a new configuration, which must be its first reload.
func (r *recorder) reloads(n *fleet.Node, config string) {
	r.t.Helper()
	file := "reload" + strconv.Itoa(len(r.Steps)) + ".yaml"
	n.Configure(config)
	r.addConfig(file, n)
	must(r.t, n.Process().Signal(syscall.SIGHUP))
	r.Steps = append(r.Steps, frozen.Step{Node: n.Name, Reload: file})
	r.take(frozen.Step{Node: n.Name, Admin: "GET /v1/status", Poll: true}, `{"reload": {"succeeded_total": 1}}`)
}

// stillHave is allHave after the nodes have had the time to make a change by themselves.
func (r *recorder) stillHave(want string) {
	r.t.Helper()
	r.allHave(want)
	r.Steps = append(r.Steps, frozen.Step{Wait: 4 * term})
	time.Sleep(4 * term)
	r.allHave(want)
}

// storage ends a cluster of the nodes ams, fra and sin, and starts a new one with the release. It leaves the
// state only one way to get there, and records that.
type storage func(g *gateway, old release) *recorder

func onDisks(g *gateway, old release) *recorder {
	g.t.Helper()
	g.stop(g.Running()...)
	r := recordDisks(g.t, old, g.Fleet)
	r.Lossless = !g.restored
	g.changeGossipKey()
	g.startListed(old.binary)
	r.allServe()
	return r
}

func inSnapshot(g *gateway, old release) *recorder {
	g.t.Helper()
	const name = "backup.snap"
	file := filepath.Join(g.t.TempDir(), name)
	g.Node("ams").MustRun("snapshot", "save", file)
	for _, n := range g.Running() {
		n.Kill()
		n.LoseDisk()
	}
	r := newRecorder(g.t, old, g.Fleet)
	r.Bootstrap, r.Files[name] = true, []byte(read(g.t, file))
	g.changeGossipKey()
	g.startListed(old.binary, first...)
	r.allServe()
	r.take(frozen.Step{Node: "ams", Admin: "POST /v1/snapshot/verify", Upload: name}, "", "cluster", "taken", "node", "format", "checksum", "complete", "nodes", "kinds")
	r.take(frozen.Step{Node: "ams", Admin: "POST /v1/snapshot/restore", Upload: name, Poll: true}, `{"complete": true, "missed": null, "skipped": null}`)
	return r
}
