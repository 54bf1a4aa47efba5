package changes

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/core/loop"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/sim/engine"
	"github.com/subak-io/subak/internal/sim/simtest"
)

// This file runs this package's components on simulated cores. Tests write limits as words: "api=100 web=10" is
// two budgets, in units per second.

var shop, blog = epoch.Program("shop"), epoch.Program("blog")

// unannounced stands for the source of a node whose announcement has not arrived.
const unannounced epoch.Source = "unannounced"

type cluster struct {
	*simtest.Cluster
	t       *testing.T
	members []*member
}

// member is one process.
type member struct {
	*Manager
	c        *cluster
	host     *engine.Host
	reloader *Reloader
	rollout  *Rollout
	calls    loop.Calls
	log      bytes.Buffer

	file        string // the text that a reload reads
	provisional bool
	announced   *core.Core
}

// text returns the configuration file of a cluster of three nodes.
func text(limits string) string {
	var budgets []string
	for _, word := range strings.Fields(limits) {
		name, amount, _ := strings.Cut(word, "=")
		budgets = append(budgets, fmt.Sprintf("{name: %s, limit: %s/s}", name, amount))
	}
	return "cluster: {name: test}\nnodes: [{name: n00}, {name: n01}, {name: n02}]\nbudgets: [" + strings.Join(budgets, ", ") + "]\n"
}

func parse(file string) (*config.Config, error) {
	return config.Parse("subak.yaml", []byte(file+"node: {watch: true}\ngossip: {seeds: [\"127.0.0.1:1\"]}\n"))
}

// unstarted returns a cluster whose first epoch has the limits.
func unstarted(t *testing.T, limits string) *cluster {
	t.Helper()
	cfg, err := parse(text(limits))
	if err != nil {
		t.Fatal(err)
	}
	c := &cluster{t: t, members: make([]*member, 3)}
	c.Cluster = simtest.New(t, simtest.Setup(3, func(d *epoch.Document) { *d = *cfg.Document() }))
	c.Budgets = nil // the engine's checks are not about configurations, and cost time
	return c
}

// started returns a cluster in which each node runs the limits of one source.
func started(t *testing.T, limits string, sources ...epoch.Source) *cluster {
	t.Helper()
	c := unstarted(t, limits)
	for i := range c.Hosts {
		c.start(i, sources[i%len(sources)], limits)
	}
	c.Run(simtest.Term)
	c.settle()
	return c
}

// settle waits until all changes that are due are in force.
func (c *cluster) settle() {
	c.t.Helper()
	c.Run(2 * time.Second)
	c.Settle()
}

// start replaces the process of a node.
func (c *cluster) start(i int, source epoch.Source, limits string) *member {
	c.t.Helper()
	m := &member{c: c, host: c.Hosts[i], calls: make(loop.Calls), file: text(limits)}
	cfg, err := parse(m.file)
	if err != nil {
		c.t.Fatal(err)
	}
	announces := source != unannounced
	if !announces {
		source = epoch.Operators
	}
	log := slog.New(slog.NewTextHandler(&m.log, nil))
	m.Manager = New(Deps{
		Config: cfg, Source: source, Log: log, Calls: m.calls,
		CheckFrontends:    func(_, _ *epoch.Document) ([]string, bool) { return nil, false },
		HasFrontendLimits: func() bool { return false },
		CheckKeysFiles:    func(*config.Config, []policy.Limit) ([]string, error) { return nil, nil },
		ClockSkew:         func() time.Duration { return 0 },
	})
	m.reloader = NewReloader(ReloadDeps{
		Config: cfg, Log: log, Calls: m.calls, Changes: m.Manager, Files: []string{"subak.yaml"},
		Load:      func() (*config.Config, error) { return parse(m.file) },
		ReloadTLS: func() {}, SetSeeds: func([]string) {}, Done: func(loop.Turn) {},
		LoadKeysFiles: func(*config.Config) error { return nil },
		SetSecrets:    func(config.Secrets) error { return nil },
		CheckSeeds:    func([]string) error { return nil },
		Swap:          func(_ loop.Turn, _ *config.Config, changeBudgets func() bool) error { changeBudgets(); return nil },
	})
	if announces {
		m.rollout = NewRollout(RolloutDeps{Log: log, Changes: m.Manager, File: m.reloader, Tick: simtest.Tick, Term: simtest.Term, Inviting: func(int64) bool { return false }, Resumed: func() bool { return true }})
	}
	c.Configure = func(core *core.Config) { core.File = epoch.File{} }
	m.host.Turned = m.turned
	m.host.Kill()
	m.host.Start(c.members[i] == nil)
	c.members[i] = m
	return m
}

func (m *member) turn() loop.Turn {
	return loop.Turn{Now: m.host.Reading(), Core: m.host.Core, Provisional: m.provisional}
}

// turned does what a node does after each turn of its core.
func (m *member) turned() {
	if m.announced != m.host.Core {
		m.announced = m.host.Core
		m.rollout.Announce(m.host.Core)
	}
	m.KeepPins(m.turn())
	m.rollout.Turn(m.turn())
	m.reloader.FollowUp(m.turn())
}

// serve runs f, and meanwhile the functions that it submits to the main loop.
func (m *member) serve(f func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		f()
	}()
	for {
		select {
		case call := <-m.calls:
			call(m.turn())
		case <-done:
			return
		}
	}
}

func (m *member) try(r api.ChangeRequest) (out api.Change, err error) {
	m.serve(func() { out, err = m.Change(r) })
	return out, err
}

// change makes a change that must be accepted, and lets it spread.
func (m *member) change(r api.ChangeRequest) api.Change {
	m.c.t.Helper()
	out, err := m.try(r)
	if err != nil {
		m.c.t.Fatalf("%+v: %v", r, err)
	}
	m.c.Run(time.Second)
	return out
}

func setLimit(name, amount string) api.ChangeRequest {
	return api.ChangeRequest{Limit: &api.LimitChange{Name: name, Amounts: []string{amount}}}
}

func pin(name, amount string) api.ChangeRequest {
	r := setLimit(name, amount)
	r.Limit.Pin = true
	return r
}

func unpin(name string) api.ChangeRequest {
	return api.ChangeRequest{Limit: &api.LimitChange{Name: name, Unpin: true}}
}

func apply(limits string) api.ChangeRequest { return api.ChangeRequest{File: text(limits)} }

// reloadText reloads the node's file after it has been replaced.
func (m *member) reloadText(file string) {
	m.file = file
	m.serve(func() { m.reloader.reloadOnce(m.c.t.Context()) })
}

// reload reloads a file with the limits, and lets the change spread.
func (m *member) reload(limits string) {
	m.reloadText(text(limits))
	m.c.Run(time.Second)
}

// wantLimits checks the limits that a running node has adopted.
func (c *cluster) wantLimits(what, want string) {
	c.t.Helper()
	var words []string
	for _, b := range c.Running()[0].Core.Document().Budgets {
		words = append(words, fmt.Sprintf("%s=%d", b.Name, b.Spec.Budget/allocator.Unit))
	}
	if got := strings.Join(words, " "); got != want {
		c.t.Errorf("%s: got %q, want %q", what, got, want)
	}
}

// wantLines checks that each line contains the corresponding part.
func wantLines(t *testing.T, what string, got []string, parts ...string) {
	t.Helper()
	ok := len(got) == len(parts)
	for i := 0; ok && i < len(got); i++ {
		ok = strings.Contains(got[i], parts[i])
	}
	if !ok {
		t.Errorf("%s:\n got %q\nwant %q", what, got, parts)
	}
}

func wantError(t *testing.T, what string, err error, part string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), part) {
		t.Errorf("%s: got %v, want an error with %q", what, err, part)
	}
}

func (m *member) wantLogged(part string, times int) {
	m.c.t.Helper()
	if got := strings.Count(m.log.String(), part); got != times {
		m.c.t.Errorf("%s has logged %q %d times, want %d:\n%s", m.host.Name, part, got, times, &m.log)
	}
}
