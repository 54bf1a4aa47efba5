package spending

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/subak-io/subak/internal/base/calendar"
	"github.com/subak-io/subak/internal/base/money"
	"github.com/subak-io/subak/internal/durable/parts"
	"github.com/subak-io/subak/internal/gateway/llm"
	"github.com/subak-io/subak/internal/gateway/pricing"
)

const march = "2031-03"

func inMarch() time.Time { return time.Date(2031, 3, 10, 0, 0, 0, 0, time.UTC) }

func newStore(node, dir string) *Store {
	return New(Config{Node: node, Dir: dir, Tenants: 100, Random: rand.Uint64, DisplayName: func(string) string { return "hidden" }})
}

// call returns a call to a model that costs $0.02 per million tokens.
func call(team string, tokens int64) *Call {
	price := pricing.NewPrice("vectors", map[pricing.Kind]pricing.Rate{pricing.Input: 2 * money.Cent})
	return &Call{Team: team, Price: price, Tokens: pricing.Tokens{pricing.Input: tokens}}
}

func total(b *Store, month string) (all Line) {
	bill, _ := b.Sum(month)
	for _, l := range bill.Lines {
		all.Add(l)
	}
	return all
}

// syncStores replicates all months between the stores a and b. Each request is delivered as often
// as times() returns; 0 aborts the exchange.
func syncStores(now time.Time, a, b *Store, times func() int) {
	run := func(month string) *parts.Exchange {
		x, q := a.Exchange(month, false, func(string) bool { return false })
		for q != nil {
			var response *parts.Response
			for range times() {
				response = b.Respond(now, q)
			}
			if response == nil {
				return nil
			}
			q = x.Receive(now, response)
		}
		return x
	}
	if x := run(a.Month(now)); x != nil {
		for _, month := range x.Differing(now) {
			run(month)
		}
	}
}

func once() int { return 1 }

func TestTinyCallsAddUpWithoutRoundingError(t *testing.T) {
	b, c := newStore("a", ""), call("search", 17) // 0.34 microdollars
	var charged int64
	for range 50_000 {
		charged += b.Add(inMarch(), c)
	}
	b.Seal(inMarch())
	if all := total(b, march); all.Cost().String() != "0.017" || charged != 17_000 {
		t.Errorf("the bill has $%v and the key has paid %s, want $0.017 for both", all.Cost(), money.FormatDollars(charged))
	}
}

func TestNoCallCountsTwiceAndOnlyACrashLosesAny(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		now, stores := inMarch(), []*Store{newStore("a", ""), newStore("b", ""), newStore("c", "")}
		var made, mayLose int64
		unsafe := make([]int64, len(stores)) // calls that may not be replicated yet, by node
		for range 30 {
			i := rapid.IntRange(0, 2).Draw(t, "node")
			b, other := stores[i], stores[(i+rapid.IntRange(1, 2).Draw(t, "peer"))%3]
			secure := func() {
				for _, peer := range stores {
					syncStores(now, b, peer, once)
				}
				unsafe[i] = 0
			}
			now = now.Add(time.Second)
			switch rapid.IntRange(0, 7).Draw(t, "step") {
			case 0:
				b.Seal(now)
			case 1:
				syncStores(now, b, other, func() int { return rapid.IntRange(0, 2).Draw(t, "times") })
			case 2: // graceful stop; a new process takes over the name
				b.Close(now)
				secure()
				stores[i] = newStore(b.cfg.Node, "")
				syncStores(now, other, stores[i], once)
			case 3: // crash
				mayLose = mayLose + unsafe[i]
				unsafe[i] = 0
				stores[i] = newStore(b.cfg.Node, "")
				syncStores(now, other, stores[i], once)
			case 4:
				b.Seal(now)
				secure()
			default:
				b.Add(now, call(fmt.Sprint("team", made%3), 10))
				made, unsafe[i] = made+1, unsafe[i]+1
			}
			if got := total(b, march).Calls; got > made {
				t.Fatalf("%d calls are counted, of %d", got, made)
			}
		}
		for _, b := range stores {
			b.Seal(now)
			syncStores(now, stores[0], b, once)
		}
		if all := total(stores[0], march); all.Calls > made || all.Calls < made-mayLose || all.Tokens[pricing.Input] != 10*all.Calls {
			t.Fatalf("%d calls with %d tokens are counted, of %d; crashes may have lost %d", all.Calls, all.Tokens[pricing.Input], made, mayLose)
		}
	})
}

func TestARestoredOrDamagedDiskIsRepairedFromAPeer(t *testing.T) {
	now, dir, backup := inMarch(), t.TempDir(), t.TempDir()
	a, peer := newStore("a", dir), newStore("b", "")
	save := func(b *Store) {
		b.Seal(now)
		if b.Save(now) != nil {
			t.Fatal("cannot save")
		}
	}
	start := func(dir string) *Store {
		b := newStore("a", dir)
		if err := b.Load(); err != nil {
			t.Fatal(err)
		}
		return b
	}
	a.Add(now, call("search", 1))
	save(a)
	if err := os.CopyFS(backup, os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	a.Add(now, call("search", 1))
	a.Close(now)
	save(a)
	syncStores(now, a, peer, once)

	restored := start(backup)
	restored.Add(now, call("search", 1))
	save(restored)
	syncStores(now, restored, peer, once)
	if total(restored, march).Calls != 3 || total(peer, march).Calls != 3 {
		t.Errorf("after a restore, %d and %d calls are counted, want 3", total(restored, march).Calls, total(peer, march).Calls)
	}

	files, _ := filepath.Glob(filepath.Join(dir, march, "*.part"))
	whole, _ := os.ReadFile(files[0])
	for _, size := range []int{0, 20, len(whole) - 1} {
		if err := os.WriteFile(files[0], whole[:size], 0o600); err != nil {
			t.Fatal(err)
		}
		torn := start(dir)
		if bill, _ := torn.Sum(march); bill.Damaged != 1 || len(bill.Lines) != 0 {
			t.Errorf("cut to %d bytes, the file gives %+v", size, bill)
		}
		syncStores(now, torn, peer, once)
		if bill, _ := torn.Sum(march); bill.Damaged != 0 || total(torn, march).Calls != 3 {
			t.Errorf("cut to %d bytes, the file is not repaired: %+v", size, bill)
		}
	}
}

func TestMonthsFollowTheCalendarAndPassToANewNode(t *testing.T) {
	days, _ := calendar.SpecOf("America/New_York", 15).Load()
	a, fresh := newStore("a", ""), newStore("b", "")
	a.SetCalendar(days)
	fresh.SetCalendar(days)
	ends := time.Date(2031, 4, 15, 4, 0, 0, 0, time.UTC)
	a.Add(ends.Add(-time.Second), call("search", 1))
	a.Add(ends, call("search", 10))
	a.Seal(ends)
	syncStores(ends, fresh, a, once)
	bill, _ := fresh.Sum(march)
	if got, next := total(fresh, march), total(fresh, "2031-04"); got.Tokens[pricing.Input] != 1 || next.Tokens[pricing.Input] != 10 || !bill.Parts[0].Closed {
		t.Errorf("March has %+v in %+v, and April %+v", got, bill.Parts, next)
	}
	_ = a.Save(ends.AddDate(9, 0, 0))
	if len(a.Months()) != 2 {
		t.Errorf("a clock that jumped has left %v", a.Months())
	}
	may := ends.AddDate(0, 1, 0)
	fresh.Add(may, call("search", 1))
	fresh.Seal(may)
	_ = fresh.Save(may)
	if !slices.Equal(fresh.Months(), []string{"2031-05", "2031-04"}) {
		t.Errorf("without a disk, %v are kept", fresh.Months())
	}
}

func TestArbitraryModelNamesUseBoundedSpaceAndStayWithTheirTeam(t *testing.T) {
	b := newStore("a", "")
	b.cfg.DisplayName = func(name string) string { return name }
	for i := range 5000 {
		b.Add(inMarch(), &Call{Team: "noisy", Model: fmt.Sprint("model", i), Tokens: pricing.Tokens{pricing.Input: 1}})
		b.Add(inMarch(), &Call{Tenant: fmt.Sprint("tenant", i), Model: "m", Tokens: pricing.Tokens{pricing.Input: 1}})
	}
	b.Add(inMarch(), call("noisy", 1))
	b.Add(inMarch(), &Call{Team: "quiet", Model: "own", Tokens: pricing.Tokens{pricing.Input: 1}})
	b.Seal(inMarch())
	bill, _ := b.Sum(march)
	_, noisy := b.Team(inMarch(), "noisy")
	_, quiet := b.Team(inMarch(), "quiet")
	if len(bill.Lines) > 100+maxUnlistedModels+3 || total(b, march).Calls != 10_002 || noisy[0].Calls != 5000-maxUnlistedModels || noisy[len(noisy)-1].Model != "vectors" || quiet[0].Model != "own" {
		t.Errorf("%d lines with %d calls; noisy has %+v, and quiet %+v", len(bill.Lines), total(b, march).Calls, noisy[0], quiet[0])
	}
}

func TestATeamSeesItsOwnCallsAtOnceAndEachOnlyOnce(t *testing.T) {
	now, a, b := inMarch(), newStore("a", ""), newStore("b", "")
	b.Add(now, call("search", 1))
	b.Add(now, call("other", 1))
	b.Seal(now)
	syncStores(now, a, b, once)
	for want := int64(2); want < 6; want++ {
		a.Add(now, call("search", 1))
		a.Seal(now)
		if want == 3 {
			a.Close(now)
		}
		if month, lines := a.Team(now, "search"); month != march || len(lines) != 1 || lines[0].Calls != want {
			t.Fatalf("got %s with %+v, want %d calls", month, lines[0], want)
		}
	}
}

func FuzzAPartFromAPeerIsKeptOnlyIfItCanBeSummed(f *testing.F) {
	lines := monthTotals{order: []*Line{{Key: Key{"a", "m"}, Calls: 1, Tokens: pricing.Tokens{3}}, {Key: Key{"a", "n"}}}}
	part := append([]byte(partFormat+`{"id":1,"version":1,"month":"2031-03"}`+"\n"), lines.Encode()...)
	f.Add(part)
	f.Add(part[:len(part)-3])
	f.Fuzz(func(t *testing.T, data []byte) {
		b := newStore("a", "")
		a := b.Respond(inMarch(), &parts.Request{Month: march, Parts: [][]byte{binary.BigEndian.AppendUint32(slices.Clone(data), crc32.ChecksumIEEE(data))}})
		if a.Refused != (len(b.Months()) == 0) {
			t.Fatalf("refused %v, and kept %v", a.Refused, b.Months())
		}
		for _, month := range b.Months() {
			if all := total(b, month); !IsMonth(month) || all.Calls < 0 || all.Cost().Micro < 0 {
				t.Fatalf("%q has %+v", month, all)
			}
		}
	})
}

// A typical month has 50 teams with 5 models each, on 10 nodes that are replaced daily.
func BenchmarkAMonth(b *testing.B) {
	for _, size := range []struct {
		name         string
		parts, teams int
	}{{"usual", 300, 50}, {"ten times the teams", 300, 500}, {"ten times the nodes", 3000, 50}} {
		now, store := inMarch(), newStore("a", "")
		c := &Call{Tokens: pricing.Tokens{pricing.Input: 1_234_567, pricing.CachedInput: 234_567, pricing.Output: 345_678}}
		fill := func() {
			for i := range 5 * size.teams {
				c.Team = fmt.Sprint("team-", i/5)
				c.Price = pricing.NewPrice(fmt.Sprint("some-model-", i%5), map[pricing.Kind]pricing.Rate{pricing.Input: 2_500_000, pricing.Output: 10_000_000})
				store.Add(now, c)
			}
		}
		bytes := 0
		for range size.parts {
			fill()
			store.Close(now)
		}
		for _, h := range store.Heads(march) {
			bytes += h.Size
		}
		b.Run(size.name+"/sum", func(b *testing.B) {
			for b.Loop() {
				total(store, march)
			}
			b.ReportMetric(float64(bytes)/1e6, "MB")
		})
		b.Run(size.name+"/new node", func(b *testing.B) {
			for b.Loop() {
				syncStores(now, newStore("b", ""), store, once)
			}
		})
		fill()
		b.Run(size.name+"/call", func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				store.Add(now, c)
			}
		})
	}
}

func TestWritesToTheCacheAreAssumedIfTheyHaveAPriceAndMarkedIfTheyHaveNone(t *testing.T) {
	rates := map[pricing.Kind]pricing.Rate{pricing.Input: 4, pricing.Output: 4}
	without := pricing.NewPrice("m", rates)
	rates[pricing.CacheWrite], rates[pricing.CacheWrite12Hours] = 5, 8
	with := pricing.NewPrice("m", rates)
	unstated := llm.Usage{Input: 1000, Estimated: true}
	for _, tc := range []struct {
		name     string
		price    *pricing.Price
		api      llm.API
		usage    llm.Usage
		want     pricing.Tokens
		unpriced []string
	}{
		{"interrupted at OpenAI", with, llm.Chat, unstated, pricing.Tokens{pricing.Input: 100, pricing.CacheWrite: 700, pricing.CacheWrite12Hours: 200}, nil},
		{"interrupted at Anthropic", with, llm.Messages, unstated, pricing.Tokens{pricing.Input: 100, pricing.CacheWrite: 700, pricing.CacheWriteHour: 200}, nil},
		{"with stated input", with, llm.Messages, llm.Usage{Input: 1000, Estimated: true, InputStated: true}, pricing.Tokens{pricing.Input: 1000}, nil},
		{"complete", with, llm.Chat, llm.Usage{Input: 1000}, pricing.Tokens{pricing.Input: 1000}, nil},
		{"interrupted without a price", without, llm.Chat, unstated, pricing.Tokens{pricing.Input: 1000}, nil},
		{"stated with a price", with, llm.Chat, llm.Usage{CacheWrite: 1000}, pricing.Tokens{pricing.CacheWrite: 1000}, nil},
		{"stated without a price", without, llm.Chat, llm.Usage{CacheWrite: 1000}, pricing.Tokens{pricing.CacheWrite: 1000}, []string{"usage:cache_write"}},
	} {
		c := CallOf(nil, tc.price, &llm.Request{API: tc.api, Forecast: llm.Forecast{Written: 900, WrittenLong: 200}}, &tc.usage)
		if q := c.quote(); q.Tokens != tc.want || !slices.Equal(q.Unpriced, tc.unpriced) {
			t.Errorf("%s: got %v with the reasons %q", tc.name, q.Tokens, q.Unpriced)
		}
	}
}

func TestAnInputIsAnEstimateUntilItsCachedPartIsStated(t *testing.T) {
	for _, pending := range []bool{false, true} {
		c := CallOf(nil, nil, &llm.Request{API: llm.Gemini}, &llm.Usage{Input: 1000, Estimated: true, InputStated: true, CachePending: pending})
		if c.Stated.Has(pricing.Input) == pending {
			t.Errorf("pending %v: the stated kinds are %b", pending, c.Stated)
		}
	}
}

func TestOnlyACachedConversationHoldsLessThanItsLimitOnOutput(t *testing.T) {
	const microdollar = pricing.Rate(1e6)
	price := pricing.NewPrice("m", map[pricing.Kind]pricing.Rate{pricing.Input: 10 * microdollar, pricing.CachedInput: microdollar, pricing.Output: microdollar})
	for _, tc := range []struct {
		forecast             llm.Forecast
		forPrompt, forOutput int64
	}{
		{llm.Forecast{Output: 20}, 100_000, 32_000},
		{llm.Forecast{Cached: 9000}, 19_000, 32_000},
		{llm.Forecast{Cached: 9000, Output: 20}, 19_000, 3200},
		{llm.Forecast{Cached: 9000, Output: 5000}, 19_000, 5000},
	} {
		forPrompt, forOutput := Estimate(price, &llm.Request{API: llm.Messages, Prompt: 10_000, MaxOutput: 32_000, Forecast: tc.forecast})
		if forPrompt != tc.forPrompt || forOutput != tc.forOutput {
			t.Errorf("%+v: got %d and %d", tc, forPrompt, forOutput)
		}
	}
}
