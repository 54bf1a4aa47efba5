//go:build upgrade

package upgrade

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/subak-io/subak/internal/base/clock"
	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/testbed/fleet"
	"github.com/subak-io/subak/testbed/frozen"
)

// TestFreeze has the last release write each kind of stored state into testbed/frozen/testdata, unless it is
// there already. A release that stores a new kind needs a case here.
func TestFreeze(t *testing.T) {
	old := lastRelease(t)
	cases := map[string]func(*testing.T, release){
		"configuration": freezeConfiguration, "budgets": freezeBudgets, "mode": freezeMode, "takeover": freezeTakeover,
		"membership": freezeMembership, "quota": freezeQuota, "alive": freezeAlive, "bill": freezeBill, "savings": freezeSavings,
		"corrections": freezeCorrections, "holds": freezeHolds, "edge": freezeEdge, "crash": freezeCrash, "witness": freezeWitness,
		"override": freezeOverride, "postponed": freezePostponed, "rollout": freezeRollout, "waiting": freezeWaiting,
		"revert": freezeRevert, "sources": freezeSources, "journal": freezeJournal, "pins": freezePins, "unpinned": freezeUnpinned,
	}
	for name, record := range map[string]func(*testing.T, release, storage){
		"usage": freezeUsage, "gateway": freezeGateway, "losses": freezeLosses, "archive": freezeArchive, "jobs": freezeJobs,
		"bans": freezeBans, "clearances": freezeClearances, "domains": freezeDomains, "sites": freezeSites,
	} {
		cases[name] = func(t *testing.T, old release) { record(t, old, onDisks) }
		cases[name+"-snapshot"] = func(t *testing.T, old release) { record(t, old, inSnapshot) }
	}
	for name, record := range cases {
		if _, err := os.Stat(frozenStem(old, name) + ".json"); err == nil {
			continue // frozen data is never replaced
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			record(t, old)
		})
	}
}

// A file must keep the values that it sets. The defaults of other fields may change.
func freezeConfiguration(t *testing.T, old release) {
	r := newRecorder(t, old, nil)
	r.Values = map[string]any{}
	example := filepath.Join(t.TempDir(), "example")
	must(t, os.Mkdir(example, 0o700))
	must(t, os.WriteFile(filepath.Join(example, "subak.yaml"), []byte(run(t, old.binary, "config", "example")), 0o600))
	for i, dir := range slices.Concat([]string{example}, filesOfTheManual(t, old), filesOfInit(t, old)) {
		printed, err := printConfig(old.binary, dir)
		if err != nil { // a fragment, or a file that needs a second file
			continue
		}
		name, text := fmt.Sprint(i, "-", strings.Fields(filepath.Base(dir))[0]), read(t, filepath.Join(dir, "subak.yaml"))
		var file, values any
		must(t, yaml.Unmarshal([]byte(text), &file))
		must(t, json.Unmarshal([]byte(printed), &values))
		r.Values[name+"/subak.yaml"] = valuesSetBy(file, values, dir)
		r.Files[name+"/subak.yaml"] = []byte(strings.ReplaceAll(text, dir, frozen.Dir+"/"+name))
		others, _ := os.ReadDir(dir)
		for _, other := range others {
			if info, _ := other.Info(); info.Mode().IsRegular() && info.Size() < 1<<16 && other.Name() != "subak.yaml" && strings.Contains(text, other.Name()) {
				r.Files[name+"/"+other.Name()] = []byte(strings.ReplaceAll(read(t, filepath.Join(dir, other.Name())), dir, "."))
			}
		}
	}
}

// valuesSetBy returns the part of the printed values that the decoded file sets, with paths relative to dir.
func valuesSetBy(file, printed any, dir string) any {
	switch printed := printed.(type) {
	case map[string]any:
		set, _ := file.(map[string]any)
		fields := map[string]any{}
		for name := range set {
			if value := valuesSetBy(set[name], printed[name], dir); value != nil {
				fields[name] = value
			}
		}
		return fields
	case []any:
		set, _ := file.([]any)
		var elements []any
		for i := range min(len(set), len(printed)) {
			if value := valuesSetBy(set[i], printed[i], dir); value != nil {
				elements = append(elements, value)
			}
		}
		if elements == nil {
			return nil
		}
		return elements
	case string:
		return strings.TrimPrefix(printed, dir+"/")
	}
	return printed
}

// The nodes are killed, and their files lack the applied limit and reserves.
func freezeBudgets(t *testing.T, old release) {
	c := newTrio(t, old)
	c.startAll()
	inFile := c.budget
	c.budget = budget{limit: 2 * limit, high: 25}
	c.budget.more = ", typical_cost: 3"
	c.apply(0, api.ChangeRequest{})
	var epoch api.Epoch
	for i := range nodes {
		epoch = c.await(i, "the change", func(s api.Status) bool { return s.Epoch.Active && s.Budgets[0].Ceiling == 2*limit/nodes }).Epoch
	}
	for _, n := range c.nodes {
		n.Kill()
	}
	r := recordDisks(t, old, c.Fleet)
	c.budget = inFile
	for i := range nodes {
		c.start(i)
	}
	r.allHave(fmt.Sprintf(`{"ready": true, "epoch": {"version": %d, "hash": %q, "active": true}, "budgets": [{"limit": 300, "ceiling": 100}]}`, epoch.Version, epoch.Hash))
	r.reports("GET /v1/status", "", "budgets.name", "budgets.burst_seconds", "budgets.largest_cost", "budgets.classes.name", "budgets.classes.reservation", "members.name", "members.weight")
}

func freezeMode(t *testing.T, old release) {
	f := newModeFleet(t, old, "")
	ams := f.nodes[0]
	_, err := ams.Admin.Change(t.Context(), api.ChangeRequest{File: strings.ReplaceAll(fmt.Sprintf(twoReserves, "mode: pool-first"), "$LISTENER", ams.Listener)})
	must(t, err)
	f.awaitModes("pool-first", "pool-first", "pool-first")
	onDisks(&gateway{Fleet: f.Fleet, t: t}, old).allHave(`{"budgets": [{"mode": "pool-first", "limit": 100, "period_s": 60}]}`)
}

// Two nodes have taken over the capacity of the third, which stays down.
func freezeTakeover(t *testing.T, old release) {
	f := newFleet(t, listed)
	nodes := f.Start(fleet.Options{Disk: true, Binary: old.binary, Flags: first}, "ams", "fra", "sin")
	f.AwaitShared(nodes...)
	_, err := nodes[0].Admin.Change(t.Context(), api.ChangeRequest{File: slowerBudgets})
	must(t, err)
	for _, n := range nodes {
		f.Await(n.Name+" has the change", func() bool { s := n.Status(); return s.Epoch.Active && s.Budgets[0].Ceiling == 16 })
	}
	nodes[2].Kill()
	f.AwaitShared(nodes[:2]...)
	for _, n := range nodes[:2] {
		n.Kill()
	}
	nodes[2].LoseDisk()
	r := recordDisks(t, old, f)
	if state := string(r.Files["ams/state.json"]); !strings.HasPrefix(state, `{"format":3,`) {
		t.Fatalf("the state file begins with %.20s, want format 3", state)
	}
	f.Start(fleet.Options{Disk: true, Binary: old.binary}, "ams", "fra")
	r.allHave(`{"ready": true, "budgets": [{"limit": 48, "ceiling": 24}]}`)
}

// spendAsTenants has 12, 13 and 14 requests of the three tenants admitted.
func spendAsTenants(t *testing.T, f *fleet.Fleet) {
	admitted := tally{}
	for i, tenant := range allTenants {
		admitted.spend(f, tenant, 12+i)
	}
	awaitCounted(t, f, 12)
}

func (r *recorder) hasUsageOfTenants() {
	r.t.Helper()
	r.reports("GET /v1/tenants?by=use&top=10", `{"allowances": [{"amount": 60, "used": 12}, {"amount": 1000000, "used": 39}]}`)
	r.reports("GET /v1/usage", `{"tenants": {"lines": [{"name": "trial", "total": {"used": 12}}, {"name": "acme", "total": {"used": 13}}, {"name": "walk-in", "total": {"used": 14}}]}}`)
}

func freezeUsage(t *testing.T, old release, store storage) {
	g := &gateway{Fleet: newFleet(t, listed), t: t}
	g.startListed(old.binary, first...)
	spendAsTenants(t, g.Fleet)
	g.awaitUsage(tally{"trial": 12, "acme": 13, "walk-in": 14})
	store(g, old).hasUsageOfTenants()
}

// The node c has left for good, so only the records that it has handed over have its usage.
func freezeMembership(t *testing.T, old release) {
	f := newFleet(t, auto)
	nodes := f.Start(fleet.Options{Disk: true, Binary: old.binary, Flags: founderIsA}, "a", "b")
	nodes = append(nodes, f.Node("c").Start(fleet.Options{Binary: old.binary}))
	f.AwaitShared(nodes...)
	spendAsTenants(t, f)
	f.Stop(patience, nodes[2:]...)
	f.AwaitShared(nodes[:2]...)
	f.Stop(patience, nodes[:2]...)
	r := recordDisks(t, old, f)
	f.Start(fleet.Options{Disk: true, Binary: old.binary}, "a", "b")
	r.allHave(`{"ready": true, "membership": {"nodes": 2}, "budgets": [{"ceiling": 30}]}`)
	r.hasUsageOfTenants()
}

func freezeQuota(t *testing.T, old release) {
	f := fleet.New(t, quotaFile)
	n := f.Node("ams").Start(fleet.Options{Disk: true, Binary: old.binary, Flags: first})
	f.AwaitShared(n)
	had := firstQuota(t, n.Listener, 0, 1000)
	n.Stop(patience)
	r := recordDisks(t, old, f)
	r.sameBoot()
	n.Start(fleet.Options{Disk: true, Binary: old.binary})
	r.allHave(`{"ready": true}`)
	r.take(frozen.Step{Node: n.Name, Quota: &[2]uint64{500, 0}}, fmt.Sprintf(`{"rate": %.0f}`, had))
	r.take(frozen.Step{Node: n.Name, Admin: "GET /metrics", Text: "\nbudget_quota_resumed_total{service=\"envoys\"} 1\n", Poll: true}, "")
}

// sameBoot records that the nodes start without a reboot.
func (r *recorder) sameBoot() {
	r.Boot, r.Uptime = strings.TrimSpace(read(r.t, "/proc/sys/kernel/random/boot_id")), time.Duration(clock.NewBoot().Now())
}

func freezeAlive(t *testing.T, old release) {
	g := newSite(t, old.binary, "")
	alone := g.Node("ams")
	for _, n := range g.Running()[1:] {
		n.Kill()
		n.LoseDisk()
	}
	g.Await("the process has recorded that it is alive", func() bool { return aliveRecord(alone) != "" })
	g.stop(alone)
	r := recordDisks(t, old, g.Fleet)
	r.sameBoot()
	alone.Start(fleet.Options{Disk: true, Binary: old.binary})
	r.allHave(`{"ready": true, "budgets": [{"ceiling": 1000}]}`)
}

// hasGatewayState checks what fill has put in.
func (r *recorder) hasGatewayState() {
	r.t.Helper()
	r.reports("GET /v1/keys/overrides", `{"overrides": [{"name": "plain", "limit": "blocked", "note": "ticket 7", "void": null}, {"name": "spend", "limit": "$250/month", "void": null}]}`,
		"overrides.name", "overrides.fingerprint", "overrides.since")
	r.reports(`POST /v1/keys/show {"name": "spend", "key": "raised"}`, `{"limit": "$250/month"}`)
	r.reports(`POST /v1/keys/show {"name": "plain", "key": "blocked"}`, `{"limit": "blocked"}`)
	for _, limit := range []string{"plain", "strict"} {
		r.reports(fmt.Sprintf(`POST /v1/keys/show {"name": %q, "key": "search"}`, limit), `{"amounts": [{"most": 100, "left": 97}]}`)
	}
	r.reports(`POST /v1/keys/show {"name": "spend", "key": "search"}`, `{"amounts": [{"most": 100000000, "left": 97000000}]}`)
	r.reports("GET /v1/usage", `{"usd": "3.00", "lines": [{"team": "search", "model": "m", "calls": 3, "kinds": [{"kind": "output", "tokens": 3000}]}]}`)
}

func freezeGateway(t *testing.T, old release, store storage) {
	g := newGateway(t, listed)
	g.fill(old)
	r := store(g, old)
	r.hasGatewayState()
	if r.Lossless {
		r.reports("GET /v1/usage", `{"complete": true, "gaps": null}`)
	}
}

// All nodes crash at once, after they have saved their state.
func freezeCrash(t *testing.T, old release) {
	g := newGateway(t, listed)
	g.fill(old)
	time.Sleep(70 * time.Second) // longer than any interval between saves
	for _, n := range g.Running() {
		n.Kill()
	}
	r := recordDisks(t, old, g.Fleet)
	g.startListed(old.binary)
	r.allServe()
	r.hasGatewayState()
}

// The restore leaves a loss for each kind of state, and a second secret for hashing keys.
func freezeLosses(t *testing.T, old release, store storage) {
	g := newGateway(t, listed)
	g.fill(old)
	ams := g.Node("ams")
	bySnapshotAfter(g, old.binary, func() { ams.MustRun("key", "block", "strict", "raised") })
	list, err := ams.Admin.Losses(t.Context())
	must(t, err)
	open := slices.DeleteFunc(list.Losses, func(l api.Loss) bool { return l.State != api.LossOpen })
	ams.MustRun("loss", "accept", open[0].ID)
	g.checkLosses(losses(t, ams))
	list, err = ams.Admin.Losses(t.Context())
	must(t, err)
	want, err := json.Marshal(list)
	must(t, err)

	r := store(g, old)
	r.reports("GET /v1/losses", string(want))
	r.hasGatewayState()
	r.reports(`POST /v1/keys/show {"name": "strict", "key": "raised"}`, `{"limit": "blocked"}`)
}

func freezeArchive(t *testing.T, old release, store storage) {
	r := store(newTwoMonths(t, old), old)
	for _, limit := range []string{"plain", "strict"} {
		const request = `POST /v1/keys/usage {"name": %q, "month": %q, "keys": ["customer"]}`
		r.reports(fmt.Sprintf(request, limit, "last"), `{"keys": [{"used": 17, "at_least": 17}]}`, "from", "to", "total")
		r.reports(fmt.Sprintf(request, limit, "this"), `{"keys": [{"at_least": 5}]}`)
	}
}

func freezeBill(t *testing.T, old release) {
	f, _ := newBilledNode(t)
	n := f.Node("a").Start(fleet.Options{Disk: true, Binary: old.binary})
	f.AwaitReady(n)
	for range billedResponses {
		f.Await("a call passes", func() bool { return call(t, n, teamKey("search"), 1000) == http.StatusOK })
	}
	n.Stop(patience)
	r := recordDisks(t, old, f)
	r.Lossless = true
	n.Start(fleet.Options{Disk: true, Binary: old.binary})
	r.reports("GET /v1/usage", `{"complete": true, "lines": [{"team": "search", "calls": 3, "guessed": 1, "kinds": [{"kind": "reasoning", "tokens": 103}, {"kind": "searches", "tokens": 2}]}]}`,
		"month", "usd", "lines.model", "lines.usd", "lines.kinds")
}

// The bucket had tokens for three calls, and refills one call's worth in 20 minutes.
func freezeSavings(t *testing.T, old release) {
	f := fleet.New(t, fmt.Sprintf(savingsFile, newProvider(t, savedCall)))
	n := f.Node("a").Start(fleet.Options{Disk: true, Binary: old.binary})
	f.AwaitReady(n)
	f.Await("a call passes", func() bool { return call(t, n, "", savedCall) == http.StatusOK })
	n.Stop(patience)
	r := recordDisks(t, old, f)
	r.Lossless, r.Backend = true, map[string]string{"/": fmt.Sprintf(completion, savedCall)}
	n.Start(fleet.Options{Disk: true, Binary: old.binary})
	r.allHave(`{"ready": true}`)
	s := frozen.Step{Node: n.Name, Listener: "POST /v1/chat/completions", Body: fmt.Sprintf(chatRequest, savedCall), Poll: true}
	r.take(s, "")
	r.take(s, "")
	s.Poll, s.Status = false, http.StatusTooManyRequests
	r.take(s, "")
}

func (r *recorder) hasJobs(dollars, pending int) {
	r.t.Helper()
	r.reports("GET /v1/usage", fmt.Sprintf(`{"usd": "%d.00", "lines": [{"team": "search", "pending": %s}]}`, dollars, strings.Replace(fmt.Sprint(pending), "0", "null", 1)))
	r.reports(`POST /v1/keys/show {"name": "spend", "key": "search"}`, fmt.Sprintf(`{"amounts": [{"left": %d}]}`, (100-dollars)*1_000_000))
}

func freezeJobs(t *testing.T, old release, store storage) {
	g := newJobGateway(t, old)
	id := g.startJob()
	g.checkJobs(5, 1)
	r := store(g, old)
	r.Backend = map[string]string{"GET /v1/responses/resp_1": fmt.Sprintf(jobResponse, "resp_1", "completed", jobUsage)}
	r.hasJobs(5, 1)
	fetch := func(team string, status int, want string) {
		r.take(frozen.Step{Node: "fra", Listener: "GET /v1/responses/" + id, Header: map[string]string{"Authorization": "Bearer " + teamKey(team)}, Status: status, Poll: status == 0}, want)
	}
	for range 2 { // only the first fetch is billed
		fetch("search", 0, fmt.Sprintf(`{"id": %q}`, id))
		r.hasJobs(1, 0)
	}
	fetch("other", http.StatusNotFound, "")
}

func freezeCorrections(t *testing.T, old release) {
	g := newJobGateway(t, old, strictDollars...)
	g.leaveCorrection(0)
	onDisks(g, old).hasJobs(1, 0)
}

// The nodes' files have one slot for each key, and the epoch has two.
func freezeHolds(t *testing.T, old release) {
	g := newLimitAPI(t, old.binary)
	epoch := g.changeKeyLimits(fmt.Sprintf(holdLimits, 2))
	estimate := decide(t, g.Node("ams"), "limit", `"name": "words", "key": "k", "cost": 500, "ttl": "1h", "estimate": true`)
	r := onDisks(g, old)
	r.hasEpoch(epoch)
	for _, allowed := range []bool{true, true, false} {
		r.decides("limit", `{"name": "export", "key": "k", "ttl": "1h"}`, fmt.Sprintf(`{"allowed": %v}`, allowed))
	}
	r.decides("limit", `{"name": "words", "key": "k", "cost": 0}`, `{"used": 500}`)
	r.decides("settle", fmt.Sprintf(`{"hold": %q, "cost": 70}`, estimate.Hold), `{"open": true}`)
	r.decides("limit", `{"name": "words", "key": "k", "cost": 0}`, `{"used": 70}`)
}

func (r *recorder) hasEpoch(e api.Epoch) {
	r.t.Helper()
	r.allHave(fmt.Sprintf(`{"epoch": {"version": %d, "hash": %q}}`, e.Version, e.Hash))
}

func freezeBans(t *testing.T, old release, store storage) {
	r := store(newBansAndBucket(t, old), old)
	r.decides("limit", `{"name": "login", "key": "k"}`, `{"cause": "banned"}`)
	r.decides("limit", "{"+statedKey+"}", `{"cause": "banned"}`)
	r.decides("limit", "{"+fmt.Sprintf(bucketKey, 0)+"}", `{"used": 7}`)
}

var anyPage = map[string]string{"/": "{}"}

func freezeEdge(t *testing.T, old release) {
	g := newSite(t, old.binary, fmt.Sprintf(edgeLimits, 1))
	epoch := g.changeKeyLimits(fmt.Sprintf(edgeLimits, 3))
	for _, pair := range edgePairs {
		g.wantServed(pair[0], 1)
	}
	r := onDisks(g, old)
	r.Backend = anyPage
	r.hasEpoch(epoch)
	for _, pair := range edgePairs {
		r.serves(pair[1], 2)
		r.refuses(pair[1])
	}
	r.serves(pageRequest{path: "/network", client: "203.0.113.1"}, 4)
	r.serves(pageRequest{path: "/?action=view", cookie: "plan=pro"}, 1)
}

func freezeClearances(t *testing.T, old release, store storage) {
	g := newSite(t, old.binary, clearedLimits)
	g.keepGossipKeys()
	g.wantServed(pageRequest{path: "/members"}, 1)
	visitors := []pageRequest{{path: "/members", cookie: g.logIn()}, {path: "/members", cookie: g.solveChallenge()}}
	for _, v := range visitors {
		g.wantServed(v, 3)
	}
	r := store(g, old)
	r.Backend = anyPage
	r.refuses(pageRequest{path: "/members"})
	for _, v := range visitors {
		r.serves(v, 2)
		r.refuses(v)
	}
}

func freezeSites(t *testing.T, old release, store storage) {
	g := newSiteOfHosts(t, old)
	cookies := []string{g.logInToSite(), g.solveSiteChallenge()}
	r := store(g, old)
	r.Backend = anyPage
	r.refuses(pageRequest{host: "static.shop.example", path: "/members"})
	for _, cookie := range cookies {
		r.serves(pageRequest{host: "static.shop.example", path: "/members", cookie: cookie}, 1)
	}
}

func freezeDomains(t *testing.T, old release, store storage) {
	g := newDomains(t, old)
	for _, c := range domainCounts {
		g.wantServed(pageRequest{host: c.hosts[0]}, c.amount-1)
	}
	r := store(g, old)
	r.Backend = anyPage
	r.refuses(pageRequest{host: "retired.example", path: "/"})
	for _, c := range domainCounts {
		r.serves(pageRequest{host: c.hosts[2], path: "/"}, 1)
		r.refuses(pageRequest{host: c.hosts[2], path: "/"})
	}
}

// limitsAre returns the part of a status that has limits such as "api=40", in requests/s.
func limitsAre(limits ...string) string {
	for i, l := range limits {
		name, rate, _ := strings.Cut(l, "=")
		limits[i] = fmt.Sprintf(`{"name": %q, "limit": %s}`, name, rate)
	}
	return fmt.Sprintf(`{"ready": true, "epoch": {"active": true}, "budgets": [%s]}`, strings.Join(limits, ", "))
}

func freezeOverride(t *testing.T, old release) {
	g := startTwoBudgets(t, old.binary)
	ams := g.Node("ams")
	ams.MustRun("limit", "first", "1000/s", "--wait")
	r := onDisks(g, old)
	r.reloads(ams, strings.Replace(g.Config, "300/s", "400/s", 1))
	r.stillHave(limitsAre("first=1000", "second=400"))
}

func freezePostponed(t *testing.T, old release) {
	g := startTwoBudgets(t, old.binary)
	g.postpone(2, 400)
	r := recordDisks(t, old, g.Fleet)
	g.startListed(old.binary)
	r.allHave(`{"members": [{"name": "ams", "weight": 2}]}`)
	r.allHave(limitsAre("first=3000", "second=400"))
}

// restartAll stops all nodes, records their disks, and starts the nodes a, b and c with these limits. A program
// that is not named keeps those that it has.
func (s *shop) restartAll(limits map[string]string) *recorder {
	s.Stop(patience, s.Running()...)
	r := recordDisks(s.t, s.version, s.Fleet)
	r.programs = map[string]string{}
	for _, name := range abc {
		m := s.machines[name]
		if changed, ok := limits[m.program]; ok {
			m.limits = changed
		}
		r.programs[name] = m.program
		s.launch(name, m.program, m.limits)
	}
	return r
}

const fiveLogins = `{"keys": {"limits": [{"name": "login", "default": "5/hour"}]}}`

func freezeRollout(t *testing.T, old release) {
	r := newIncidentInRollout(t, old).restartAll(map[string]string{"service": fmt.Sprintf(rolledOutCode, 40)})
	r.stillHave(limitsAre("api=10", "mail=40", "operated=20"))
	r.allHave(fiveLogins)
}

func freezeWaiting(t *testing.T, old release) {
	s := newIncidentWithWaitingFile(t, old)
	r := s.restartAll(map[string]string{noProgram: "api=80/s"})
	r.allHave(limitsAre("api=10"))
	for _, name := range []string{"c", "b", "a"} {
		r.reloads(s.Node(name), s.fileOf(s.machines[name]))
	}
	r.stillHave(limitsAre("api=10"))
}

func freezeRevert(t *testing.T, old release) {
	s := newShop(t, old, noProgram, revertedLimits)
	s.revertWithoutC(0)
	r := s.restartAll(map[string]string{noProgram: revertedLimits})
	r.stillHave(limitsAre("api=10"))
	r.allHave(fiveLogins)
}

// The binaries' files never have the program's budget, so only the stored source keeps it through a reload.
func freezeSources(t *testing.T, old release) {
	s := newAutoShop(t, old, noProgram, "api=40/s")
	s.deploy("worker", "mail=20/s", "c")
	s.expectRate("mail", 20, "c")
	r := s.restartAll(nil)
	r.allHave(limitsAre("api=40", "mail=20"))
	a := s.machines["a"]
	a.limits = "api=80/s"
	r.reloads(a.Node, s.fileOf(a))
	r.stillHave(limitsAre("api=80", "mail=20"))
}

func freezeJournal(t *testing.T, old release) {
	s := newShop(t, old, noProgram, "api=40/s")
	s.operate("a", "subak limit api 10/s --wait")
	s.operate("b", "subak limit api 20/s --wait")
	r := s.restartAll(nil)
	r.allHave(limitsAre("api=20"))
	r.reports("GET /v1/change", `{"history": [{"node": "a", "changes": ["budget api: limit 40/s -> 10/s"]}, {"node": "b", "changes": ["budget api: limit 10/s -> 20/s"]}]}`,
		"history.time", "history.by", "history.undo")
}

func freezePins(t *testing.T, old release) {
	g := newSite(t, old.binary, withoutException)
	g.changeKeyLimits(version4Limits)
	ams, capped := g.Node("ams"), pageRequest{path: "/open/capped"}
	ams.MustRun("limit", "site", "4/month", "--pin", "--wait")
	ams.MustRun("limit", "origin", "900/s", "--pin", "--wait")
	g.wantServed(capped, 3)
	r := onDisks(g, old)
	r.Backend = anyPage
	r.reports("GET /v1/status", `{"pins": [{"name": "site", "value": "4/month"}, {"name": "origin", "value": "900/s"}]}`, "pins.kind", "pins.name", "pins.deployed", "pins.time")
	r.refuses(capped)
	r.serves(pageRequest{path: "/"}, 4)
	r.refuses(pageRequest{path: "/"})
	r.serves(pageRequest{path: "/open/poll"}, 2)
}

// The node c has missed the end of a pin, and has an epoch of its own, so the nodes must merge their pins.
func freezeUnpinned(t *testing.T, old release) {
	s := newShop(t, old, noProgram, "api=40/s, web=40/s, mail=40/s")
	s.operate("a", "subak limit api 10/s --pin --wait")
	s.cutOff("c")
	s.operate("a", "subak limit api --unpin")
	s.operate("c", "subak limit web 5/s --pin")
	r := s.restartAll(nil)
	r.stillHave(limitsAre("api=40", "web=5", "mail=40"))
	r.allHave(`{"pins": [{"name": "web", "value": "5/s"}]}`)
}
