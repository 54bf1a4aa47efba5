package spending

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/subak-io/subak/internal/gateway/llm"
	"github.com/subak-io/subak/internal/gateway/pricing"
)

// addAsReleased adds up a body as v0.3.0 does, which takes every line for a bill line.
func addAsReleased(all *Line, body []byte) (ok bool) {
	r := reader{rest: body}
	for l := new(Line); len(r.rest) > 0 && !r.failed; all.Add(l) {
		r.line(l, pricing.BasicKinds)
	}
	return !r.failed
}

func TestAPartKeepsEveryDetailAndOlderNodesReadItsTotal(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		d, want := monthTotals{}, Line{}
		for i := range rapid.IntRange(1, 3).Draw(t, "lines") {
			l := &Line{Key: Key{"a", fmt.Sprint(i)}, Calls: 2, Estimated: rapid.Int64Range(0, 2).Draw(t, "estimated")}
			for _, k := range rapid.SliceOfN(rapid.IntRange(0, int(pricing.Kinds)-1), 0, 4).Draw(t, "kinds") {
				l.Tokens[k] = rapid.Int64Range(1, 1e12).Draw(t, "count")
				l.Costs[k] = pricing.Rate(1234567).Times(l.Tokens[k])
			}
			l.EstimatedCost = l.Costs[pricing.Input]
			for _, notes := range []*Notes{&l.Reasons, &l.Ignored} {
				for _, text := range rapid.SliceOf(rapid.String()).Draw(t, "notes") {
					notes.add(noteText(text), 1)
				}
			}
			d.order = append(d.order, l)
			want.Add(l)
		}
		var sum Total
		sum.AddPart(d.Encode())
		if got := sum.teams["a"].sorted(); !reflect.DeepEqual(got, d.order) {
			t.Fatalf("got %+v, want %+v", got[0], d.order[0])
		}
		var old Line
		if !addAsReleased(&old, d.Encode()) || old.Cost() != want.Cost() || old.Calls != want.Calls {
			t.Fatalf("v0.3.0 reads $%v in %d calls, want $%v in %d", old.Cost(), old.Calls, want.Cost(), want.Calls)
		}
	})
}

func record(b *Store, now time.Time, id uint64, pending bool, dollars int64) {
	j := Job{ID: id, Pending: pending}
	j.Add(call("search", dollars*50_000_000))
	b.Record(now, &j)
	b.Seal(now)
}

func TestAnyNodeReplacesTheEstimateOfAJob(t *testing.T) {
	now, a, b := inMarch(), newStore("a", ""), newStore("b", "")
	describe := func(l *Line) string { return fmt.Sprint(l.Cost(), l.EstimatedCost, l.Calls, l.Pending) }
	expect := func(want string) {
		t.Helper()
		now = now.Add(teamCacheTTL)
		syncStores(now, a, b, once)
		for _, s := range []*Store{a, b} {
			if all := total(s, march); describe(&all) != want {
				t.Fatalf("the bill at %s has %s, want %s", s.cfg.Node, describe(&all), want)
			}
			if month, lines := s.Team(now, "search"); month == march && describe(lines[0]) != want {
				t.Fatalf("the team sees %s at %s, want %s", describe(lines[0]), s.cfg.Node, want)
			}
		}
	}
	for id := range uint64(5) {
		record(a, now, id, true, 10)
	}
	expect("50.00 50.00 5 5")
	record(a, now, 0, false, 1)
	record(b, now, 1, false, 2)
	record(b, now, 2, false, 0)
	expect("23.00 20.00 4 2")

	a.DropSettled(now)
	a.Close(now)
	var old Line
	a.Read(a.Heads(march), func(body []byte) { addAsReleased(&old, body) })
	if old.Cost().String() != "23.00" {
		t.Errorf("v0.3.0 reads $%v", old.Cost())
	}
	record(b, now, 3, false, 4)
	expect("17.00 10.00 4 1")

	now = now.AddDate(0, 1, 0)
	record(b, now, 4, false, 8)
	expect("7.00 0.00 3 0")
	if april := total(a, "2031-04"); describe(&april) != "8.00 0.00 1 0" {
		t.Errorf("April has %s", describe(&april))
	}
}

func TestAJobThatSeveralNodesSettleIsBilledOnce(t *testing.T) {
	now, a, b := inMarch(), newStore("a", ""), newStore("b", "")
	expect := func(month, want string) {
		t.Helper()
		now = now.Add(teamCacheTTL)
		a.Seal(now)
		b.Seal(now)
		syncStores(now, a, b, once)
		for _, s := range []*Store{a, b} {
			all := total(s, month)
			_, lines := s.Team(now, "search")
			if all.Cost().String() != want || lines[0].Cost().String() != want {
				t.Fatalf("%s has $%v on the bill, and shows the team $%v; want $%s", s.cfg.Node, all.Cost(), lines[0].Cost(), want)
			}
		}
	}
	record(a, now, 1, true, 10)
	for _, s := range []*Store{a, b, a} {
		record(s, now, 1, false, 1)
	}
	expect(march, "1.00")

	a.DropSettled(now)
	b.DropSettled(now)
	expect(march, "1.00")
	var old Line
	a.Read(a.Heads(march), func(body []byte) { addAsReleased(&old, body) })
	if old.Cost().String() != "1.00" {
		t.Errorf("an older release reads $%v", old.Cost())
	}

	// A job is settled again after its first part has stopped itemizing it, and after a restart.
	record(a, now, 2, false, 2)
	for id := range uint64(maxItemized) {
		a.Record(now, &Job{ID: 100 + id})
	}
	record(b, now, 2, false, 2)
	record(b, now, 3, false, 4)
	b.Close(now)
	record(b, now, 3, false, 4)
	expect(march, "7.00")

	now = now.AddDate(0, 1, 0)
	record(b, now, 3, false, 4)
	record(b, now, 4, false, 8)
	expect("2031-04", "8.00")
}

func TestUnknownTiersUseBoundedSpaceAndLeaveTheStatusAfterADay(t *testing.T) {
	now, b, c := inMarch(), newStore("a", ""), call("search", 1)
	for i := range 1000 {
		now, c.Tier = now.Add(time.Second), pricing.Tier(fmt.Sprint("t", i))
		b.Add(now, c)
	}
	_, lines := b.Team(now, "search")
	if got := lines[0].Reasons; len(got) != maxNotes+1 || got[0] != (Note{Other, 1000 - maxNotes}) {
		t.Errorf("the bill has %v", got)
	}
	if got := strings.Join(b.Unpriced(now), "\n"); strings.Count(got, "tier:") != maxRecent || !strings.Contains(got, "tier:t999") {
		t.Errorf("the status has %s", got)
	}
	if got := b.Unpriced(now.Add(recentFor)); got != nil {
		t.Errorf("a day later, the status has %s", got)
	}
}

func TestRegionsAndBatchesChangeTheRate(t *testing.T) {
	table, _ := pricing.ReadTable([]byte(`{
 "lark": {"input_cost_per_token": 0.001, "output_cost_per_token": 0, "input_cost_per_token_above_1k_tokens": 0.004, "regional_processing_uplift_multiplier_eu": 1.1},
 "tern": {"input_cost_per_token": 0.001, "output_cost_per_token": 0, "regional_endpoint_uplift_multiplier": 1.2}}`))
	list := &pricing.List{Table: table}
	for _, c := range []struct{ model, host, tier, want string }{
		{"lark", "api.openai.com", "", "2.00"},
		{"lark", "eu.api.openai.com", "", "2.20"},
		{"lark", "", "batch", "1.00"},
		{"tern", "aiplatform.googleapis.com", "", "2.00"},
		{"tern", "us-east5-aiplatform.googleapis.com", "", "2.40"},
	} {
		two := CallOf(list, list.Lookup(c.model), &llm.Request{Region: llm.RegionOf(c.host)}, &llm.Usage{Input: 2000, Tier: c.tier})
		two.Calls = 2
		if two.Cost().String() != c.want {
			t.Errorf("%+v: got %v", c, two.Cost())
		}
	}
}

func TestASumOfPromptsThatMayCrossAThresholdIsAnEstimate(t *testing.T) {
	table, _ := pricing.ReadTable([]byte(`{"lark": {"input_cost_per_token": 0.001, "output_cost_per_token": 0, "input_cost_per_token_above_1k_tokens": 0.004}}`))
	price := (&pricing.List{Table: table}).Lookup("lark")
	for input, want := range map[int64]string{1000: "0.00", 2000: "2.00", 3000: "12.00"} {
		c := Call{Price: price, Calls: 2, Tokens: pricing.Tokens{pricing.Input: input}}
		if got := c.entryOf(&c).EstimatedCost; got.String() != want {
			t.Errorf("%d tokens: $%v is estimated, want $%s", input, got, want)
		}
	}
}

func TestOneTeamsUnfetchedJobsLeaveRoomForThoseOfOthers(t *testing.T) {
	now, b := inMarch(), newStore("a", "")
	unfetched := Job{Pending: true}
	unfetched.Add(call("support", 1))
	for range maxPending {
		unfetched.ID++
		b.Record(now, &unfetched)
	}
	record(b, now, 0, true, 10)
	record(b, now, 0, false, 1)
	if _, lines := b.Team(now, "search"); lines[0].Cost().String() != "1.00" {
		t.Errorf("a job of $1 is billed at $%v", lines[0].Cost())
	}
}

func FuzzAnyExtensionCanBeSummed(f *testing.F) {
	lines := []*Line{{Calls: 1, Tokens: pricing.Tokens{pricing.Images: 1}, Reasons: Notes{{"a", 1}}}}
	d := monthTotals{jobs: jobs{map[uint64][]*Line{1: lines}, map[uint64]bool{2: true}, map[uint64]share{2: {lines: []byte{0}}}}}
	f.Add(d.extension(lines, []uint64{1}))
	f.Fuzz(func(t *testing.T, extension []byte) {
		var w writer
		var sum Total
		w.embed(Key{}, extension)
		if !isValid(w.out) {
			t.Fatal("the part is rejected")
		}
		sum.AddPart(w.out)
		sum.AddPart(w.out) // its jobs are now duplicates
		lines, _ := newStore("a", "").Lines(march, &sum)
		for _, l := range lines {
			if l.Cost().Micro < 0 || len(l.Reasons) > maxNotes+1 || strings.ContainsAny(fmt.Sprint(l.Reasons), ",\n\x1b") {
				t.Fatalf("%+v", l)
			}
		}
	})
}

func FuzzNoResponseHasANegativeCount(f *testing.F) {
	f.Add(`{"output":[{"type":"web_search_call"}],"tool_usage":{"image_gen":{"output_tokens":2,"cached_tokens":9}},"data":[{"url":"a"}],"size":"9x9"}`)
	f.Add(`{"usage":{"input_tokens":5,"x":1,"input_tokens_details":{"image_tokens":7},"iterations":[{"type":"advisor_message","input_tokens":9}]}}`)
	price := call("", 0).Price
	f.Fuzz(func(t *testing.T, body string) {
		r := llm.NewResponseReader(llm.LettersPerToken)
		r.Write([]byte(body))
		usage := r.Estimate(1).Usage
		for c := new(CallOf(nil, price, &llm.Request{}, &usage)); c != nil; c = c.delegate {
			if strings.Contains(fmt.Sprint(c.Tokens), "-") || c.Cost().Micro < 0 {
				t.Fatalf("%+v", c)
			}
		}
	})
}
