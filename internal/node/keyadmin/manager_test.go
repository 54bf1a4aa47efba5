package keyadmin

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/internal/admin/web"
	"github.com/subak-io/subak/internal/cluster/peer"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/durable"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/overrides"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/model/api"
)

func perMinute(units int64) policy.Allowed {
	return policy.Allowed{Amounts: []policy.Amount{{Units: units, Period: time.Minute}}}
}

func testLimits() []policy.Limit {
	header := []policy.Source{{From: policy.Header, Name: "X-Key"}}
	twoMinutes := policy.Allowed{Amounts: []policy.Amount{{Units: 50, Period: 2 * time.Minute}}}
	return []policy.Limit{
		{Name: "api", Per: header, Default: perMinute(5), Plans: map[string]policy.Allowed{"pro": twoMinutes}, Keys: map[string]policy.Allowed{"acme": perMinute(7)}},
		{Name: "login", Per: []policy.Source{{From: policy.Client}}, Default: perMinute(5), Strict: true},
		{Name: "trial", Per: header, Default: perMinute(5), Shadow: true, Burst: 3},
		holdingLimit(),
		siteLimit(),
	}
}

// cluster runs real managers and counters in virtual time.
type cluster struct {
	t     *testing.T
	names []string

	mu    sync.Mutex
	nodes map[string]*node
	cut   string       // the name of a disconnected node
	noRPC string       // the name of a node that exchanges datagrams, but accepts no streams
	sent  bytes.Buffer // all bytes that the managers have sent
}

const pauseTime = 3 * time.Second

type node struct {
	*Manager
	gaps   *durable.Driver
	limits *keylimit.Limits
	stop   func()
	rpc    peer.RPC
	serve  func(from string, stream io.ReadWriteCloser)
	pause  atomic.Bool // stops the counter once, for pauseTime
}

// streams is a node's peer.Streams.
type streams struct {
	*cluster
	name string
	node *node
}

func (s streams) OnStream(serve func(string, io.ReadWriteCloser)) { s.node.serve = serve }

func (s streams) OpenStream(_ context.Context, name string) (io.ReadWriteCloser, error) {
	var refused bool
	s.locked(func() { refused = s.noRPC == name })
	if refused {
		return nil, errors.New("connection refused")
	}
	to := s.reach(s.name, name)
	if to == nil {
		return nil, errors.New("no route")
	}
	near, far := net.Pipe()
	go to.serve(s.name, far)
	return near, nil
}

func inCluster(t *testing.T, dirs []string, scenario func(c *cluster, a, b *node)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{t: t, names: []string{"a", "b", "c"}, nodes: map[string]*node{}}
		for i, name := range c.names {
			c.start(name, append(dirs, "", "", "")[i], keylimit.Secret{})
		}
		defer func() {
			for _, name := range c.names {
				c.nodes[name].stop()
			}
			time.Sleep(time.Minute) // lets idle streams time out
		}()
		time.Sleep(10 * time.Second)
		scenario(c, c.nodes["a"], c.nodes["b"])
	})
}

func (c *cluster) locked(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
}

func (c *cluster) reach(from, to string) (n *node) {
	c.locked(func() {
		if c.cut != from && c.cut != to {
			n = c.nodes[to]
		}
	})
	return n
}

func (c *cluster) start(name, dir string, secret keylimit.Secret) *node {
	n, began := &node{}, time.Now()
	n.gaps = durable.New(durable.Config{Node: name, Log: slog.New(slog.DiscardHandler), View: func() durable.View { return durable.View{} }})
	counter := keylimit.NewCounter(keylimit.Config{
		Name: name, Members: c.names, Tuning: replication.Tuning{MaxShards: 10_000, Wait: 10 * time.Millisecond}, Now: func() int64 { return int64(time.Since(began) + time.Hour) },
		Send: func(peer string, b []byte) {
			if n.pause.Swap(false) {
				time.Sleep(pauseTime)
			}
			if to := c.reach(name, peer); to != nil {
				to.limits.Receive(name, b)
			}
		},
	})
	n.Manager = New(Deps{
		Cluster: "test", Name: name, DataDir: dir, Log: slog.New(slog.DiscardHandler), Gaps: n.gaps,
		Limits: func() *keylimit.Limits { return n.limits }, Settled: func() bool { return true }, Members: func() []string { return c.names },
		Sums: func() *keylimit.Sums { return nil }, Tenants: func() config.KnownTenants { return config.KnownTenants{} },
		Peers: func() []string {
			return slices.DeleteFunc(slices.Clone(c.names), func(s string) bool { return s == name })
		},
		Send: func(peer string, b []byte) {
			if len(b) > overrides.MaxPacketBytes {
				c.t.Errorf("a packet has %d bytes", len(b))
			}
			if to := c.reach(name, peer); to != nil {
				c.locked(func() { c.sent.Write(b) })
				to.Receive(name, b)
			}
		},
		RPC: &n.rpc,
	})
	n.rpc.Connect(streams{c, name, n})
	if found, _ := n.Kind().Load(); found.Damage != nil {
		n.gaps.Report(durable.Gap{ID: "damage", Cause: found.Damage.Error(), Expires: durable.Forever})
	}
	n.limits = keylimit.NewLimits(testLimits(), keylimit.Environment{Counter: counter, Secret: secret, Overrides: n.Manager, Refusals: n.Manager, Wall: time.Now})
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	n.stop = func() { cancel(); running.Wait() }
	c.locked(func() { c.nodes[name] = n })
	running.Go(func() { counter.Run(ctx) })
	running.Go(func() { n.Run(ctx) })
	return n
}

// restartAll stops all nodes, and gives only the first a disk.
func (c *cluster) restartAll(dir string, secret keylimit.Secret) *node {
	for _, name := range c.names {
		c.nodes[name].stop()
	}
	for i, name := range c.names {
		c.start(name, []string{dir, "", ""}[i], secret)
	}
	time.Sleep(3 * time.Second)
	return c.nodes["c"]
}

// alarmed reports whether a running node has an open gap or a problem with its disk that mentions a text.
func (c *cluster) alarmed(about string) (found bool) {
	c.locked(func() {
		for _, n := range c.nodes {
			found = found || strings.Contains(n.DiskProblem().String(), about) ||
				slices.ContainsFunc(n.gaps.List(""), func(g durable.Gap) bool { return g.Open(time.Now()) && strings.Contains(g.Cause, about) })
		}
	})
	return found
}

// call sends requests as a frontend would, and returns how many the limit admits.
func (n *node) call(limit, key, plan string, requests int) (admitted int) {
	e := entryOf(n.limits, limit)
	hash := e.Hash([]byte(key))
	for range requests {
		charges, blocked := e.AppendCharges(nil, hash, plan, 1)
		if !blocked && n.limits.Decide(context.Background(), charges) && !slices.ContainsFunc(charges, func(c keylimit.Charge) bool { return !c.OK }) {
			admitted++
		} else {
			n.Refused(e, hash.ID, []byte(key), false)
		}
	}
	return admitted
}

func (c *cluster) change(n *node, action api.KeyAction, r api.KeyRequest) api.KeyChange {
	c.t.Helper()
	done, err := n.Change(context.Background(), action, r)
	c.want(err, nil)
	return done
}

func (c *cluster) show(n *node, r api.KeyRequest) string {
	c.t.Helper()
	k, err := n.Show(context.Background(), r)
	c.want(err, nil)
	text := k.Limit + " by " + k.Source
	for _, a := range k.Amounts {
		text += fmt.Sprintf(", %d of %d for %.0fs", a.Left, a.Most, a.RenewsSeconds)
	}
	return text
}

func (c *cluster) listed(n *node) (all []string) {
	c.t.Helper()
	page, err := n.List("", "")
	c.want(err, nil)
	for _, o := range page.Overrides {
		all = append(all, strings.TrimSpace(o.Limit+" "+o.Address+o.Void))
	}
	slices.Sort(all)
	return all
}

func (c *cluster) want(got, want any) {
	c.t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		c.t.Fatalf("got %v, want %v", got, want)
	}
}

func TestShowGivesTheSameAtEveryNodeAndSpendsNothing(t *testing.T) {
	inCluster(t, nil, func(c *cluster, a, _ *node) {
		a.call("api", "k", "", 2)
		a.call("api", "k", "pro", 1)
		a.call("login", "2001:db8:1:2::/64", "", 9)
		time.Sleep(20 * time.Second)
		a.call("trial", "k", "", 1)
		for range 3 {
			for _, n := range c.nodes {
				c.want(c.show(n, api.KeyRequest{Name: "api", Key: "k"}), "5/min by default, 3 of 5 for 40s")
				c.want(c.show(n, api.KeyRequest{Name: "api", Key: "k", Plan: "pro"}), "50/2min by plan, 49 of 50 for 100s")
				c.want(c.show(n, api.KeyRequest{Name: "api", Key: "acme", Plan: "pro"}), "7/min by keys, 7 of 7 for 0s")
				c.want(c.show(n, api.KeyRequest{Name: "login", Key: "2001:DB8:1:2::99"}), "5/min by default, 0 of 5 for 40s")
				c.want(c.show(n, api.KeyRequest{Name: "trial", Key: "k"}), "5/min by default, 2 of 3 for 12s")
			}
		}
		c.want(a.call("api", "k", "", 9), 3)
		time.Sleep(30 * time.Second) // showing the key acme must not have started its window
		a.call("api", "acme", "", 1)
		c.want(c.show(a, api.KeyRequest{Name: "api", Key: "acme"}), "7/min by keys, 6 of 7 for 60s")
	})
}

func TestChangesHoldAtAllNodesAndOneThatIsCutOffGetsThemLater(t *testing.T) {
	inCluster(t, nil, func(c *cluster, a, b *node) {
		key := api.KeyRequest{Name: "api", Key: "sk-secret"}
		c.want(b.call("api", key.Key, "", 9), 5)
		done := c.change(a, api.KeySet, api.KeyRequest{Name: "api", Key: key.Key, Limit: []string{"8/min"}})
		c.want(fmt.Sprint(done.Nodes, done.Missing, done.Saved, done.Key.Source), "3 [] falseoverride")
		c.want(b.call("api", key.Key, "pro", 9), 3) // the key's earlier usage still counts
		c.change(b, api.KeyReset, key)
		c.want(a.call("api", key.Key, "", 9), 8)
		c.change(b, api.KeyUnset, api.KeyRequest{Name: "api", Fingerprint: done.Key.Fingerprint})
		c.want(c.show(a, key), "5/min by default, 0 of 5 for 60s")
		c.want(c.change(a, api.KeyUnset, key).Changed, false)

		c.locked(func() { c.cut = "b" })
		done = c.change(a, api.KeyBlock, api.KeyRequest{Name: "login", Key: "::ffff:192.0.2.1", Seconds: 30})
		c.want(fmt.Sprint(done.Nodes, done.Missing), "2 [b]")
		time.Sleep(10 * time.Second)
		alone, err := b.Show(context.Background(), api.KeyRequest{Name: "login", Key: "192.0.2.1"})
		c.want(fmt.Sprintln(alone.Limit, alone.Unreached, err), "5/min 2 <nil>\n")
		c.locked(func() { c.cut = "" })
		time.Sleep(time.Second)
		c.want(c.listed(b), []string{"blocked 192.0.2.1", "reset"})
		c.want(b.call("login", "192.0.2.1", "", 1), 0)
		time.Sleep(20 * time.Second)
		c.want(b.call("login", "192.0.2.1", "", 9), 5)
		c.locked(func() { c.want(bytes.Contains(c.sent.Bytes(), []byte("secret")), false) })
	})
}

func TestRuleResetEndsEmpty_AResetEndsOnlyWhenThatNeitherFreesNorRevivesACount(t *testing.T) {
	inCluster(t, nil, func(c *cluster, a, b *node) {
		for _, key := range []string{"idle", "busy"} {
			c.want(a.call("api", key, "pro", 60), 50)
			c.change(a, api.KeyReset, api.KeyRequest{Name: "api", Key: key})
		}
		time.Sleep(110 * time.Second)
		c.want(c.listed(b), []string{"reset", "reset"})
		c.want(b.call("api", "busy", "pro", 60), 50)
		time.Sleep(60 * time.Second)
		if again := b.call("api", "busy", "pro", 60); again > 0 {
			c.t.Fatalf(`checker "limit" objects at a peak of %d ppm: %d more passed in the same window`, 1e6*(50+again)/50, again)
		}
		c.want(c.listed(b), []string{"reset"})
		c.want(b.call("api", "idle", "pro", 60), 50)

		c.locked(func() { c.cut = "c" }) // the disconnected node may be counting the key
		time.Sleep(70 * time.Second)
		for _, n := range c.nodes {
			c.want(c.listed(n), []string{"reset"})
		}
		c.locked(func() { c.cut = "" })
		time.Sleep(80 * time.Second)
		c.want(c.listed(b), []string{})
	})
}

func TestOverridesComeBackFromOneDiskAndDamageCostsOnlyItsLine(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, fileName)
	inCluster(t, []string{dir}, func(c *cluster, a, b *node) {
		for _, address := range []string{"192.0.2.1", "192.0.2.2", "192.0.2.3"} {
			c.want(c.change(a, api.KeyBlock, api.KeyRequest{Name: "login", Key: address}).Saved, true)
		}
		c.change(b, api.KeySet, api.KeyRequest{Name: "api", Key: "sk-secret", Limit: []string{"1000/month", "10/s"}})
		c.change(b, api.KeyUnset, api.KeyRequest{Name: "login", Key: "192.0.2.3"})
		all := []string{"10/s and 1000/month", "blocked 192.0.2.1", "blocked 192.0.2.2"}
		c.want(c.listed(c.restartAll(dir, keylimit.Secret{})), all)

		edit := func(f func([]byte) []byte) {
			c.nodes["a"].stop()
			data, err := os.ReadFile(path)
			c.want(errors.Join(err, os.WriteFile(path, f(data), 0o600)), nil)
			c.want(bytes.Contains(data, []byte("secret")), false)
		}
		edit(func(b []byte) []byte { return append(b, `0badc0de {"key":"1`...) }) // a crash while saving
		c.want(c.listed(c.restartAll(dir, keylimit.Secret{})), all)
		c.want(c.alarmed(path), false)
		edit(func(b []byte) []byte { return bytes.Replace(b, []byte("2.2"), []byte("2.9"), 1) })
		c.want(c.listed(c.restartAll(dir, keylimit.Secret{})), all[:2])
		c.want(c.alarmed("is damaged"), true)

		c.want(c.listed(c.restartAll(dir, keylimit.Secret{1}))[1], "blocked 192.0.2.1"+voidSecret)
		c.want(c.alarmed("have no effect"), true)

		later := appendLine(nil, header{Format: format + 1, Cluster: "test"})
		edit(func([]byte) []byte { return later })
		c.restartAll(dir, keylimit.Secret{})
		c.want(c.change(c.nodes["a"], api.KeyBlock, api.KeyRequest{Name: "api", Key: "k"}).Saved, false)
		data, _ := os.ReadFile(path)
		c.want(fmt.Sprint(bytes.Equal(data, later), c.alarmed("has format 2")), "true true")
	})
}

func TestTheLossOfVoidOverridesCanBeAcceptedAndEndsWithThem(t *testing.T) {
	dir := t.TempDir()
	inCluster(t, []string{dir}, func(c *cluster, a, _ *node) {
		fingerprint := c.change(a, api.KeyBlock, api.KeyRequest{Name: "api", Key: "k"}).Key.Fingerprint
		n := c.restartAll(dir, keylimit.Secret{1})
		c.want(len(n.gaps.Accept(nil)), 1)
		time.Sleep(time.Minute)
		c.want(len(n.gaps.Accept(nil)), 0) // the accepted gap was not reopened
		c.want(c.alarmed("have no effect"), true)
		c.change(n, api.KeyUnset, api.KeyRequest{Name: "api", Key: fingerprint})
		time.Sleep(3 * time.Second)
		c.want(c.alarmed("have no effect"), false)
	})
}

func TestTheFileStaysSmallAndOutlivesADiskThatFailedForAWhile(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "later")
	inCluster(t, []string{dir}, func(c *cluster, a, b *node) {
		c.want(c.change(a, api.KeyBlock, api.KeyRequest{Name: "login", Key: "192.0.2.1"}).Saved, false)
		c.want(c.alarmed("cannot be saved"), true)
		c.want(os.Mkdir(dir, 0o700), nil)
		c.want(a.Kind().Save(false), nil)
		c.want(c.alarmed("cannot be saved"), false)
		_, err := os.Stat(filepath.Join(dir, fileName))
		c.want(err, nil)
		c.want(c.listed(c.restartAll(dir, keylimit.Secret{})), []string{"blocked 192.0.2.1"})

		a = c.nodes["a"]
		for _, key := range []func(int) uint64{func(int) uint64 { return 1 }, func(i int) uint64 { return uint64(i) << 52 }} {
			a.withLock(func() {
				for i := range 2500 {
					_, _ = a.node.Write(a.now(), overrides.Record{Key: key(i), Limit: "api"})
				}
			})
			time.Sleep(time.Second)
			c.change(a, api.KeyBlock, api.KeyRequest{Name: "login", Key: "192.0.2.1"})
			data, _ := os.ReadFile(filepath.Join(dir, fileName))
			c.want(bytes.Count(data, []byte("\n")) < 2*a.set.Retained()+spareLines, true)
		}
		listed := 0
		for after := ""; listed == 0 || after != ""; {
			page, err := c.nodes["b"].List("api", after)
			c.want(err, nil)
			listed, after = listed+len(page.Overrides), page.Next
		}
		c.want(listed, 2501)
	})
}

func TestANodeThatHasHandedOverRefusesChanges(t *testing.T) {
	inCluster(t, nil, func(c *cluster, a, _ *node) {
		c.want(a.Kind().HandOver(context.Background()), nil)
		_, err := a.Change(context.Background(), api.KeyBlock, api.KeyRequest{Name: "api", Key: "k"})
		c.want(err != nil && strings.Contains(err.Error(), "ask another node"), true)
		c.want(len(c.listed(a)), 0)
	})
}

func TestAStoppingNodeRefusesChangesUnlessItIsTheOnlyMember(t *testing.T) {
	inCluster(t, nil, func(c *cluster, a, b *node) {
		block := api.KeyRequest{Name: "api", Key: "k"}
		a.Leave()
		_, err := a.Change(c.t.Context(), api.KeyBlock, block)
		c.want(errors.Is(err, errStopping), true)
		c.want(len(c.listed(a)), 0)

		single := New(Deps{Name: "a", Members: func() []string { return []string{"a"} }, RPC: new(peer.RPC)})
		single.Leave()
		c.want(single.stopping, false)
		c.want(c.change(b, api.KeyBlock, block).Nodes, 3)
	})
}

func TestBadRequestsChangeNothingAndDoNotRepeatTheKey(t *testing.T) {
	inCluster(t, nil, func(c *cluster, a, _ *node) {
		const key = "sk-secret"
		other := api.Fingerprint("login", 1)
		for _, bad := range []struct {
			action api.KeyAction
			r      api.KeyRequest
			status error
			says   string
		}{
			{api.KeyBlock, api.KeyRequest{Name: key, Key: "api"}, web.ErrNotFound, "api, login, trial"},
			{api.KeyBlock, api.KeyRequest{Name: "api", Key: " "}, web.ErrInvalid, "not empty"},
			{api.KeyBlock, api.KeyRequest{Name: "api", Fingerprint: other}, web.ErrInvalid, "another key limit"},
			{api.KeyBlock, api.KeyRequest{Name: "login", Fingerprint: strings.Replace(other, "0", "z", 1)}, web.ErrInvalid, "mistyped"},
			{api.KeyBlock, api.KeyRequest{Name: "login", Key: key, Fingerprint: other}, web.ErrInvalid, "either"},
			{api.KeyBlock, api.KeyRequest{Name: "login", Key: key}, web.ErrInvalid, "one address"},
			{api.KeyBlock, api.KeyRequest{Name: "login", Key: "192.0.2.0/24"}, web.ErrInvalid, "one address"},
			{api.KeyBlock, api.KeyRequest{Name: "api", Key: key, Seconds: -1}, web.ErrInvalid, "ten years"},
			{api.KeyBlock, api.KeyRequest{Name: "api", Key: key, Note: "a\nb"}, web.ErrInvalid, "one line"},
			{api.KeyBlock, api.KeyRequest{Name: "api", Key: key, Limit: []string{"5/s"}}, web.ErrInvalid, "takes no limit"},
			{api.KeyReset, api.KeyRequest{Name: "api", Key: key, Seconds: 5}, web.ErrInvalid, "takes no seconds"},
			{api.KeySet, api.KeyRequest{Name: "api", Key: key}, web.ErrInvalid, "is missing"},
			{api.KeySet, api.KeyRequest{Name: "api", Key: key, Limit: []string{""}}, web.ErrInvalid, "fix"},
			{api.KeySet, api.KeyRequest{Name: "api", Key: key, Limit: []string{"5000"}}, web.ErrInvalid, "fix"},
			{api.KeySet, api.KeyRequest{Name: "api", Key: key, Limit: []string{"5 tokens/min"}}, web.ErrInvalid, "not in requests"},
		} {
			if _, err := a.Change(context.Background(), bad.action, bad.r); !errors.Is(err, bad.status) || !strings.Contains(err.Error(), bad.says) || strings.Contains(err.Error(), key) {
				t.Errorf("%s %+v: got %v, want %q", bad.action, bad.r, err, bad.says)
			}
		}
		c.want(c.listed(a), []string{})
	})
}

func TestTheMostRefusedKeysAreSummedOverAllNodes(t *testing.T) {
	inCluster(t, nil, func(c *cluster, a, b *node) {
		b.call("api", "sk-secret-loud", "", 25)
		for _, n := range c.nodes {
			n.call("api", "sk-secret-spread", "", 15)
			n.call("api", "", "", 2)
			for i := range 40 {
				n.call("login", fmt.Sprintf("ffff:ffff:ffff:ff%02d::/64", i), "", 6+i)
			}
		}
		b.call("trial", "k", "", 5)
		c.change(a, api.KeyBlock, api.KeyRequest{Name: "api", Key: "sk-secret-loud"})
		got, err := a.MostRefused(context.Background(), "", 3)
		c.want(err, nil)
		fingerprint := func(limit, key string) string {
			return api.Fingerprint(limit, entryOf(a.limits, limit).Hash([]byte(key)).ID)
		}
		const terms = "5/min per header X-Key; plan pro 50/2min; keys with their own limits: 1"
		c.want(got.Limits[0], api.LimitRefused{Name: "api", Per: "header X-Key", Limit: "5/min", Terms: terms, Refusals: 61, Keys: []api.RefusedKey{
			{Fingerprint: fingerprint("api", "sk-secret-spread"), Refusals: 40, Nodes: 3},
			{Fingerprint: fingerprint("api", "sk-secret-loud"), Refusals: 20, Nodes: 1, Limit: "blocked"},
			{Fingerprint: fingerprint("api", ""), Empty: true, Refusals: 1, Nodes: 1},
		}})
		login, trial := got.Limits[1].Keys[0], got.Limits[2]
		c.want(fmt.Sprint(got.Nodes, login.Address, login.Refusals, trial.Shadow, trial.Keys[0].Refusals), "3ffff:ffff:ffff:ff39::/64130 true 2")
		c.locked(func() { c.want(bytes.Contains(c.sent.Bytes(), []byte("secret")), false); c.cut = "b" })
		time.Sleep(10 * time.Second) // the cached responses and the open streams expire
		got, _ = a.MostRefused(context.Background(), "trial", 3)
		c.want(fmt.Sprint(got.Nodes, got.Missing, len(got.Limits), got.Limits[0].Refusals), "2 [b] 1 0")
	})
}

func TestTheMostRefusedKeysBeginWithTheAnnouncementOfOverridesForRateLimit(t *testing.T) {
	inCluster(t, nil, func(c *cluster, a, _ *node) {
		c.want(a.queryPeers(context.Background())["b"], []part{{Parts: 1, Refusals: 1}})
	})
}

func TestAnOverrideKeepsItsUnitAndABlockHasNone(t *testing.T) {
	inCluster(t, nil, func(c *cluster, a, b *node) {
		c.change(a, api.KeySet, api.KeyRequest{Name: "api", Key: "k", Limit: []string{"2M/min"}})
		c.change(a, api.KeyBlock, api.KeyRequest{Name: "api", Key: "thief"})
		limits := testLimits()
		limits[0].Unit = "USD"
		dollars := keylimit.NewLimits(limits, keylimit.Environment{Overrides: b.Manager})
		e := dollars.Entries[0]
		k, _ := e.AllowedFor(e.Hash([]byte("k")), "")
		thief, _ := e.AllowedFor(e.Hash([]byte("thief")), "")
		c.want(k.Format(e.Unit)+" "+thief.Format(e.Unit), "$0.000005/min blocked")
		o := describeOverride(e, b.recordsOf(e.Hash([]byte("k")).ID)[0])
		c.want(o.Limit+": "+o.Void, "2000000/min: it is in another unit than its key limit now")
		c.want(describeOverride(e, b.recordsOf(e.Hash([]byte("thief")).ID)[0]).Void, "")
		login := dollars.Entries[1]
		c.want(describeOverride(login, &overrides.Record{Scope: login.Scope(), Address: "2001:db8::/48"}).Void, voidAddress)
	})
}

func TestANodeOutsideTheRosterFetchesOverridesAndChangesNone(t *testing.T) {
	inCluster(t, nil, func(c *cluster, a, b *node) {
		c.change(a, api.KeyBlock, api.KeyRequest{Name: "login", Key: "192.0.2.1"})
		outsider := c.start("outsider", "", keylimit.Secret{})
		defer outsider.stop()
		time.Sleep(3 * time.Second)
		c.want(c.listed(outsider), []string{"blocked 192.0.2.1"})
		outsider.withLock(func() { _, _ = outsider.node.Write(outsider.now(), overrides.Record{Key: 1, Limit: "api"}) })
		time.Sleep(3 * time.Second)
		c.want(c.listed(b), []string{"blocked 192.0.2.1"})
		_, err := outsider.Change(context.Background(), api.KeyBlock, api.KeyRequest{Name: "api", Key: "k"})
		c.want(strings.Contains(fmt.Sprint(err), "not in the roster"), true)
	})
}
