package forecast

import (
	"encoding/binary"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/gateway/llm"
)

// sent returns the packets that the node has yet to send, with one observation in each.
func (n *node) sent() (packets [][]byte) {
	for len(n.outbox) > 0 {
		next := <-n.outbox
		packets = append(packets, append(binary.AppendUvarint(nil, uint64(len(next))), next...))
	}
	return packets
}

func TestAPromptCountsAsCachedOnceTheResponseShowsThatTheProviderHasIt(t *testing.T) {
	begun, written := llm.Usage{Input: 5000, Output: 1, Estimated: true}, llm.Usage{CacheWrite: 5000, Estimated: true, InputStated: true}
	for _, c := range []struct {
		name, path string
		usage      llm.Usage
		ended      bool
		cached     int64
	}{
		{"Anthropic states its input", anthropic, written, false, 5000},
		{"and is then interrupted", anthropic, written, true, 5000},
		{"Anthropic sends only text", anthropic, begun, false, 0},
		{"and is then interrupted", anthropic, begun, true, 0},
		{"OpenAI has not begun", openAI, llm.Usage{Input: 5000, Estimated: true, InputStated: true}, false, 0},
		{"OpenAI sends text", openAI, begun, false, 5000},
		{"and is then interrupted", openAI, begun, true, 5000},
		{"OpenAI did no work", openAI, llm.Usage{}, true, 0},
	} {
		n := newNode(t, c.path)
		call, _ := n.predict("a", "x", 5000)
		if c.ended {
			call.End(int64(n.now), &c.usage, time.Second)
		} else {
			call.Progress(int64(n.now), &c.usage)
		}
		n.want(c.name, "a", "x", 5000, c.cached, false)
	}
}

func TestAStreamCountsOnceTowardsTheHitRateAndSendsTwoObservations(t *testing.T) {
	missed := llm.Usage{CacheWrite: 2000, CachedInput: 3000, Output: 200}
	var forecasts []llm.Forecast
	for _, chunks := range []int{0, 50} {
		n := newNode(t, anthropic)
		n.complete("a", "x", 5000, 0)
		n.sent()
		call, _ := n.predict("a", "x", 5000)
		for range chunks {
			call.Progress(int64(n.now), &llm.Usage{Output: 1})
			call.Progress(int64(n.now), &llm.Usage{CacheWrite: 2000, CachedInput: 3000, InputStated: true})
		}
		call.End(int64(n.now), &missed, time.Second)
		if got := len(n.sent()); got > 2 {
			t.Errorf("a call with %d chunks sends %d observations", chunks, got)
		}
		_, next := n.predict("a", "x", 5000)
		forecasts = append(forecasts, next.Forecast)
	}
	if forecasts[0] != forecasts[1] {
		t.Errorf("got %+v without a stream, and %+v with one", forecasts[0], forecasts[1])
	}
}

func TestAShortPromptTeachesOnlyItsOwnNodeAndNothingAboutTheSizeOfTokens(t *testing.T) {
	n := newNode(t, openAI)
	call, _ := n.predict("a", "x", 100)
	call.Progress(int64(n.now), &llm.Usage{Input: 150, Output: 1})
	call.End(int64(n.now), &llm.Usage{Input: 150, Output: 70}, time.Second)
	if _, req := n.predict("a", "y", 50_000); req.Forecast.Output != 70 || req.Forecast.Added != 0 || n.sent() != nil {
		t.Errorf("got %+v, want only the output learned, and nothing sent", req.Forecast)
	}
}

func TestTheTypicalOutputComesOnlyFromCompleteResponsesOfCallsThatGenerate(t *testing.T) {
	n := newNode(t, openAI)
	n.completeBody(`"input":"a"`, llm.Usage{Input: 1, Output: 500})
	n.completeBody(`"input":"a"`, llm.Usage{Input: 1, Output: 3, Estimated: true})
	for _, api := range []llm.API{llm.Embeddings, llm.Session} {
		n.Predict(int64(n.now), "a", &llm.Request{API: api, Model: "m"}, nil).End(int64(n.now), &llm.Usage{Input: 1, Output: 9}, time.Second)
	}
	if f := n.completeBody(`"input":"a"`, llm.Usage{}); f.Output != 500 {
		t.Errorf("got %+v, want an output of 500", f)
	}
}

func TestDenseTextIsAddedToThePrompt(t *testing.T) {
	n := newNode(t, openAI)
	n.completeBody(`"input":"LONG"`, llm.Usage{Input: 12_000})
	if f := n.completeBody(`"input":"LONG"`, llm.Usage{}); !near(f.Added, 2000) {
		t.Errorf("got %+v, want 2,000 added", f)
	}
}

func TestAMissOrARefusalAtOpenAIPutsNothingInDoubt(t *testing.T) {
	n := newNode(t, openAI)
	n.complete("a", "x", 5000, 0)
	n.complete("a", "y", 5000, 0)
	call, _ := n.predict("a", "x", 5000)
	call.Refused(int64(n.now))
	n.complete("a", "x", 5000, 0)
	if _, req := n.predict("a", "y", 5000); req.Forecast.Cached < 4000 {
		t.Errorf("got %+v", req.Forecast)
	}
}

func TestANewNodeIsSureOfWhatItHasSeenAndOfAShortPrompt(t *testing.T) {
	n := &node{New(), t, anthropic, 1}
	n.want("a prompt that is too short for the cache", "a", "x", 100, 0, false)
	n.complete("a", "x", 5000, 0)
	n.want("the next turn", "a", "x", 6000, 5000, false)
	n.now += llm.ShortLifetime
	n.want("a new conversation after five minutes", "a", "y", 6000, 0, false)
}

func TestAPrefixExpiresALifetimeAfterItsCallBeganAndNotAfterItEnded(t *testing.T) {
	n, peer := newNode(t, anthropic), newNode(t, anthropic)
	call, _ := n.predict("a", "x", 5000)
	n.now += 4 * time.Minute
	call.End(int64(n.now), &llm.Usage{CacheWrite: 5000}, 4*time.Minute)
	peer.Receive(int64(n.now), n.sent()[0])
	for _, at := range []*node{n, peer} {
		at.now = settled + llm.ShortLifetime - time.Second
		at.want("just before", "a", "x", 5000, 5000, false)
		at.now += time.Second
		at.want("at the end", "a", "x", 5000, 0, false)
	}
}

func TestAPeerAppliesAPacketUpToItsFirstMalformedObservation(t *testing.T) {
	n := newNode(t, anthropic)
	n.complete("a", "x", 5000, 0)
	n.complete("a", "y", 5000, 0)
	packets := n.sent()
	first, second := packets[0], packets[1]
	for name, rest := range map[string][]byte{
		"a truncated one":   second[:len(second)-1],
		"an endless length": slices.Concat(slices.Repeat([]byte{0xff}, 11), second),
		"a short one":       slices.Concat([]byte{1, 0}, second),
	} {
		peer := newNode(t, anthropic)
		peer.Receive(int64(n.now), slices.Concat(first, rest))
		peer.want("before "+name, "a", "x", 5000, 5000, false)
		peer.want("after "+name, "a", "y", 5000, 0, false)
	}
}

func TestAProviderThatHasStatedAWriteIsExpectedToChargeForFurtherOnes(t *testing.T) {
	n := newNode(t, openAI)
	n.complete("a", "x", 5000, 0)
	n.complete("a", "x", 5000, 5000)
	if _, req := n.predict("a", "y", 5000); !near(req.Forecast.Written, 5000) {
		t.Errorf("got %+v", req.Forecast)
	}
}
