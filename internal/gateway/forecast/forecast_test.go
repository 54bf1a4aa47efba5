package forecast

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"net/http/httptest"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/internal/gateway/llm"
)

const (
	openAI, anthropic, gemini = "/v1/chat/completions", "/v1/messages", "/v1beta/models/m:streamGenerateContent"
	// settled is a time at which a forecaster that began at 1 knows all that the provider has cached.
	settled = 2 * time.Hour
)

// node is a forecaster with a clock.
type node struct {
	*Forecaster
	t    testing.TB
	path string
	now  time.Duration
}

func newNode(t testing.TB, path string) *node {
	n := &node{New(), t, path, 1}
	n.predict("", "x", 10)
	n.now = settled
	return n
}

// predict begins a call whose prompt repeats one word for each token, in messages of up to 1,000 tokens.
func (n *node) predict(team, word string, tokens int) (*Call, llm.Request) {
	var messages []string
	for ; tokens > 0; tokens -= 1000 {
		messages = append(messages, fmt.Sprintf(`{"content":%q}`, strings.Repeat(word+"-- ", min(tokens, 1000)-2)))
	}
	list := map[string]string{openAI: `"messages"`, anthropic: `"cache_control":{},"messages"`, gemini: `"contents"`}[n.path]
	return n.predictBody(team, list+":["+strings.Join(messages, ",")+"]")
}

// predictBody replaces LONG in the members of a body by 10,000 tokens.
func (n *node) predictBody(team, members string) (*Call, llm.Request) {
	body := []byte(`{"model":"m",` + strings.ReplaceAll(members, "LONG", strings.Repeat("the ", 10_000)) + "}")
	req, err := llm.Read(httptest.NewRequest("POST", n.path, nil), body)
	if err != nil {
		n.t.Fatal(err)
	}
	return n.Predict(int64(n.now), team, &req, body), req
}

// complete makes a call of which the provider reads the given part from its cache, and caches the rest.
func (n *node) complete(team, word string, tokens int, read int64) {
	c, _ := n.predict(team, word, tokens)
	u := llm.Usage{CachedInput: read, CacheWrite: int64(tokens) - read, Output: 200}
	if n.path == gemini {
		u.Input, u.CacheWrite = u.CacheWrite, 0
	}
	n.now += time.Second
	c.End(int64(n.now), &u, 4*time.Second)
	n.now++
}

// completeBody makes a call with the given usage, and returns its forecast.
func (n *node) completeBody(members string, u llm.Usage) llm.Forecast {
	c, req := n.predictBody("a", members)
	c.End(int64(n.now), &u, time.Second)
	n.now++
	return req.Forecast
}

func near(got, want int64) bool { return got <= want+50 && got >= want-want/50-300 }

func (n *node) want(what, team, word string, tokens int, cached int64, unsure bool) {
	n.t.Helper()
	_, req := n.predict(team, word, tokens)
	if f := req.Forecast; !near(f.Cached, cached) || f.Unsure != unsure {
		n.t.Errorf("%s: got %+v, want %d cached, unsure %v", what, f, cached, unsure)
	}
}

func TestOnlyATeamsOwnRecentTextCountsAsCached(t *testing.T) {
	for path, lifetime := range map[string]time.Duration{openAI: 30 * time.Minute, anthropic: 5 * time.Minute, gemini: 5 * time.Minute} {
		n := newNode(t, path)
		n.want("the first turn", "a", "x", 50_000, 0, false)
		n.complete("a", "x", 50_000, 0)
		n.want("the next turn", "a", "x", 52_000, 50_000, false)
		n.want("another conversation", "a", "y", 52_000, 0, false)
		n.want("another team", "b", "x", 52_000, 0, false)
		n.now += lifetime - 2*time.Second
		n.want("after a pause", "a", "x", 52_000, 50_000, false)
		n.now += time.Second
		n.want("after a break", "a", "x", 52_000, 0, false)
	}
}

func TestANewNodeIsUnsureOnlyWhereThatMattersToALimit(t *testing.T) {
	(&node{New(), t, anthropic, 1}).want("Anthropic", "a", "x", 50_000, 0, true)
	(&node{New(), t, openAI, 1}).want("OpenAI", "a", "x", 50_000, 0, false)
}

func TestEachMarkerHasItsOwnLifetimeWhichAReadRenews(t *testing.T) {
	const (
		hour  = `"system":[{"text":"LONG","cache_control":{"ttl":"1h"}}],`
		first = hour + `"messages":[{"content":[{"text":"LONG","cache_control":{}}]}]`
		other = `"system":"LONG","cache_control":{},"messages":[{"content":"why?"}]`
	)
	n := newNode(t, anthropic)
	if f := n.completeBody(first, llm.Usage{CacheWriteHour: 10_000, CacheWrite: 10_000}); !near(f.Written, 20_000) || !near(f.WrittenLong, 10_000) {
		t.Errorf("the first call: got %+v", f)
	}
	for i, body := range []string{first, other, first} {
		n.now += 59 * time.Minute
		if f := n.completeBody(body, llm.Usage{CachedInput: 10_000, CacheWrite: int64(10_000 * (1 - i%2))}); !near(f.Cached, 10_000) || f.WrittenLong > 0 {
			t.Errorf("after %d pauses: got %+v, want only the instructions cached", i+1, f)
		}
	}
}

func TestAnotherQuestionFindsADocumentOnlyIfTheProviderCachesAnywhere(t *testing.T) {
	for _, tc := range []struct {
		name, path      string
		first           llm.Usage
		cached, written int64
	}{
		{"Anthropic", anthropic, llm.Usage{CacheWrite: 10_000}, 0, 10_000},
		{"OpenAI", openAI, llm.Usage{CacheWrite: 10_000}, 0, 10_000},
		{"an earlier model", openAI, llm.Usage{Input: 10_000}, 10_000, 0},
	} {
		n := newNode(t, tc.path)
		n.completeBody(`"cache_control":{},"messages":[{"content":"LONG"},{"content":"why?"}]`, tc.first)
		f := n.completeBody(`"cache_control":{},"messages":[{"content":"LONG"},{"content":"how?"}]`, tc.first)
		if !near(f.Cached, tc.cached) || !near(f.Written, tc.written) {
			t.Errorf("%s: got %+v, want %d cached and %d written", tc.name, f, tc.cached, tc.written)
		}
	}
}

func TestAPrefixThatTheProviderDoesNotHaveIsNotNoted(t *testing.T) {
	const first, next = `"cache_control":{},"messages":[{"content":"LONG"}`, `,{"content":"why?"}`
	n := newNode(t, anthropic)
	n.completeBody(first+"]", llm.Usage{Input: 10_000})
	if f := n.completeBody(first+"]", llm.Usage{CacheWrite: 10_000}); f.Cached > 0 {
		t.Errorf("after a prompt that was too short for the model's cache: got %+v", f)
	}
	n.completeBody(first+next+"]", llm.Usage{CacheWrite: 10_000})
	if f := n.completeBody(first+"]", llm.Usage{CacheWrite: 10_000}); f.Cached > 0 {
		t.Errorf("after a miss: got %+v", f)
	}
}

func TestAProviderThatStatesNoWritesIsNotExpectedToChargeForThem(t *testing.T) {
	n := newNode(t, openAI)
	n.completeBody(`"input":"LONG"`, llm.Usage{Input: 10_000})
	if _, req := n.predict("a", "y", 10_000); req.Forecast.Written > 0 {
		t.Errorf("got %+v", req.Forecast)
	}
}

func TestInstructionsThatTheProviderHasFoundAreNoted(t *testing.T) {
	n := newNode(t, gemini)
	begin := func(word string) string {
		return fmt.Sprintf(`"contents":["LONG",%q]`, strings.Repeat(word+"-- ", 20_000))
	}
	n.completeBody(begin("x"), llm.Usage{Input: 20_000, CachedInput: 10_000})
	if f := n.completeBody(begin("y"), llm.Usage{}); f.Cached < 9000 || f.Cached > 10_000 {
		t.Errorf("got %+v, want most of the instructions cached", f)
	}
}

func TestOnlyAStatedCachedPartShowsTheHitRateAndTheFormOfAStream(t *testing.T) {
	const body = `"contents":"LONG"`
	n := newNode(t, gemini)
	n.completeBody(body, llm.Usage{CachedInput: 10_000, CachedEarly: true})
	n.completeBody(body, llm.Usage{Input: 10_000, Estimated: true, InputStated: true, CachePending: true})
	if f := n.completeBody(body, llm.Usage{Input: 10_000}); !near(f.Cached, 10_000) {
		t.Errorf("after an interrupted stream: got %+v", f)
	}
	if f := n.completeBody(body, llm.Usage{}); near(f.Cached, 10_000) || !f.CachedEarly {
		t.Errorf("after a miss: got %+v", f)
	}
}

func TestChoicesAreGeneratedInParallel(t *testing.T) {
	n := newNode(t, openAI)
	n.completeBody(`"n":16,"input":"a"`, llm.Usage{Input: 1, Output: 1600})
	if f := n.completeBody(`"input":"a"`, llm.Usage{}); f.PerToken != 10*time.Millisecond {
		t.Errorf("got %+v, want 100 tokens in a second", f)
	}
}

func TestTheLargestObservationReachesAPeer(t *testing.T) {
	body := `"input":[` + strings.Repeat(`{"content":"LONG","prompt_cache_breakpoint":{}},`, 120) + `"a"]`
	n, peer := newNode(t, openAI), newNode(t, openAI)
	n.completeBody(body, llm.Usage{Input: 1_200_000})
	sent := <-n.outbox
	peer.Receive(int64(n.now), append(binary.AppendUvarint(nil, uint64(len(sent))), sent...))
	if got, want := len(peer.notes.entries), len(n.notes.entries); got != want || got <= unusedHashesMax {
		t.Errorf("the peer has %d of %d notes", got, want)
	}
}

func TestAnotherTeamsCallsChangeNoForecast(t *testing.T) {
	n := newNode(t, openAI)
	n.notes.kept, n.profiles.kept = 100, 10
	n.complete("a", "x", 50_000, 0)
	_, before := n.predict("a", "x", 52_000)
	for i := range 300 {
		c, _ := n.predict("b", fmt.Sprint(i), 2000)
		c.End(int64(n.now), &llm.Usage{CacheWrite: 2000, Output: 3200}, time.Second)
		n.apply(int64(n.now), &observation{caller: callerOf(fmt.Sprint(i), "b")})
	}
	if _, after := n.predict("a", "x", 52_000); after != before || before.Forecast.Cached == 0 || before.Forecast.PerToken == 0 {
		t.Errorf("got %+v, and then %+v", before.Forecast, after.Forecast)
	}
}

func TestAMissOrARefusalPutsTheTeamsOtherPrefixesInDoubt(t *testing.T) {
	for name, fail := range map[string]func(*node){
		"miss": func(n *node) { n.complete("a", "x", 51_000, 0) },
		"refusal": func(n *node) {
			c, _ := n.predict("a", "x", 51_000)
			c.Refused(int64(n.now))
		},
	} {
		n := newNode(t, anthropic)
		n.complete("a", "x", 50_000, 0)
		n.complete("a", "y", 50_000, 0)
		n.complete("b", "y", 50_000, 0)
		fail(n)
		n.want(name, "a", "y", 52_000, 0, true)
		n.want(name+" of another team", "b", "y", 52_000, 50_000, false)
	}
}

func TestTheRefusalOfAMostlyNewPromptPutsNothingInDoubt(t *testing.T) {
	n := newNode(t, anthropic)
	n.complete("a", "x", 5000, 0)
	n.complete("a", "y", 50_000, 0)
	c, req := n.predict("a", "x", 20_000)
	if !near(req.Forecast.Cached, 5000) {
		t.Fatalf("got %+v, want the start of the prompt cached", req.Forecast)
	}
	c.Refused(int64(n.now))
	n.want("another conversation", "a", "y", 52_000, 50_000, false)
}

func TestTheHitRateFollowsAProviderThatDoesNotCache(t *testing.T) {
	n := newNode(t, openAI)
	for range 100 {
		n.complete("a", "x", 5000, 0)
	}
	if _, req := n.predict("a", "x", 5000); req.Forecast.Cached > 50 {
		t.Errorf("got %+v", req.Forecast)
	}
}

func TestDenseTextRaisesTheEstimateButSparseTextLowersOnlyItself(t *testing.T) {
	for stated, want := range map[int64][2]int64{60_000: {60_000, 60_000}, 40_000: {40_000, 50_000}, 400_000: {99_900, 50_000}} {
		n := newNode(t, gemini)
		c, _ := n.predict("a", "x", 50_000)
		c.Progress(int64(n.now), &llm.Usage{Input: stated, Output: 1, InputStated: true, CachePending: true})
		for i, word := range []string{"x", "y"} {
			if _, req := n.predict("a", word, 50_000); req.Prompt < want[i]-200 || req.Prompt > want[i]+200 {
				t.Errorf("after %d stated tokens, %s has %d, want %d", stated, word, req.Prompt, want[i])
			}
		}
	}
}

func TestAPeerLearnsTheSame(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const packetMax, conversations = 1100, 20
		n, peer := newNode(t, openAI), newNode(t, openAI)
		for i := range conversations {
			n.complete("a", string(rune('a'+i)), 50_000, 0)
		}
		n.completeBody(`"input":"LONG"`, llm.Usage{CachedInput: 10_000, CachedEarly: true})
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		go n.Share(ctx, packetMax, func(packet []byte) {
			if len(packet) > packetMax {
				t.Errorf("a packet of %d bytes", len(packet))
			}
			peer.Receive(int64(peer.now), packet)
		})
		synctest.Wait()
		for i := range conversations {
			peer.want("at the peer", "a", string(rune('a'+i)), 52_000, 50_000, false)
		}
		got, _ := peer.profiles.get(callerOf("m", "a"))
		if want, _ := n.profiles.get(callerOf("m", "a")); got != want || !got.writes || !got.cachedEarly || got.speed.perToken() == 0 {
			t.Errorf("got %+v, want %+v", got, want)
		}
		peer.now += 29 * time.Minute
		peer.want("after a pause", "a", "a", 52_000, 50_000, false)
	})
}

func TestATableKeepsEachTeamsNewestEntries(t *testing.T) {
	tb := table[int]{kept: 10}
	set := func(owner byte, from, to int) {
		for i := from; i < to; i++ {
			tb.set(team{owner}, hash{owner, byte(i)}, i)
		}
	}
	set(1, 0, 2)
	set(2, 0, 8)
	set(3, 0, 95)
	for key, want := range map[hash]bool{{1, 0}: true, {2, 3}: false, {2, 4}: true, {3, 90}: true, {3, 50}: false} {
		if _, got := tb.get(key); got != want {
			t.Errorf("entry %d of team %d: got %v", key[1], key[0], got)
		}
	}
	for owner := range byte(100) {
		set(10+owner, 0, 1)
	}
	if _, ok := tb.get(hash{100}); !ok || len(tb.entries) > 20 {
		t.Errorf("with more teams than entries: got %+v", tb)
	}
}

func FuzzReceive(f *testing.F) {
	n := newNode(f, anthropic)
	n.complete("a", "x", 5000, 0)
	valid := <-n.outbox
	f.Add(append([]byte{byte(len(valid))}, valid...))
	f.Fuzz(func(t *testing.T, packet []byte) {
		n := newNode(t, anthropic)
		n.Receive(int64(n.now), packet)
		if _, req := n.predict("a", "x", 5000); req.Forecast.Cached < 0 || req.Forecast.Cached > req.Prompt || req.Prompt > 10_100 || req.Forecast.Output < 0 || req.Forecast.PerToken < 0 {
			t.Errorf("got %+v for %d tokens", req.Forecast, req.Prompt)
		}
	})
}

func TestTheFormatOfAnObservationNeverChanges(t *testing.T) {
	o := observation{caller: hash{1}, measured: true, doubts: true, age: 2, density: 3, expected: 4, read: 5, output: 6, took: 7, entries: []entry{{hash{8}, 9 * time.Minute}}}
	hashOf := func(first byte) []byte { return append([]byte{first}, make([]byte, 15)...) }
	head, entries := append(hashOf(1), 5, 2, 3, 4, 5, 6, 7), slices.Concat([]byte{1}, hashOf(8), []byte{9})
	if got, want := o.append(nil), slices.Concat(head, []byte{0}, entries); !bytes.Equal(got, want) {
		t.Errorf("got %x, want %x", got, want)
	}
	withUnusedHash := slices.Concat(head, []byte{1}, hashOf(99), entries)
	if got, ok := parseObservation(withUnusedHash); !ok || !reflect.DeepEqual(got, o) {
		t.Errorf("got %+v, want %+v", got, o)
	}
}
