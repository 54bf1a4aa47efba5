package gate_test

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/enforce/answer"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
)

// Each response must have either all of the backend's quota headers or all of the gate's. In every
// case the gate's key limit has 99 of 100 requests left, and resets in 60 s.
func TestTheTighterOfTwoSetsOfQuotaFieldsIsKeptWhole(t *testing.T) {
	const (
		ourX       = "X-Ratelimit-Limit: 100|X-Ratelimit-Remaining: 99|X-Ratelimit-Reset: 60"
		ourTriple  = "Ratelimit-Limit: 100|Ratelimit-Remaining: 99|Ratelimit-Reset: 60"
		ourList    = `Ratelimit-Policy: "per-key";q=100;w=60|Ratelimit: "per-key";r=99;t=60`
		looseX     = "X-Ratelimit-Limit: 5000|X-Ratelimit-Remaining: 4000|X-Ratelimit-Reset: 9|X-Ratelimit-Used: 1000"
		manyTokens = "X-Ratelimit-Remaining-Requests: 500|X-Ratelimit-Remaining-Tokens: 50"
		theirs     = "" // expect the backend's headers unchanged
	)
	in := func(d time.Duration) string { return fmt.Sprint(time.Now().Add(d).Unix()) }
	backend := to(serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for line := range strings.SplitSeq(r.Header.Get("Fields"), "|") {
			name, value, _ := strings.Cut(line, ": ")
			w.Header().Add(name, value)
		}
		status, _ := strconv.Atoi(r.URL.Path[1:])
		w.WriteHeader(status)
	})))
	for _, row := range []struct {
		mode       answer.Fields
		status     int
		sent, want string
	}{
		{answer.X, 429, "X-Ratelimit-Limit: 10|X-Ratelimit-Remaining: 0|X-Ratelimit-Reset: 30|Retry-After: 30", theirs},
		{answer.X, 200, "X-Ratelimit-Limit: 10|X-Ratelimit-Remaining: 3.0", theirs},
		{answer.X, 200, "X-Ratelimit-Remaining: 99|X-Ratelimit-Reset: " + in(time.Hour), theirs},
		{answer.X, 200, "X-Ratelimit-Remaining: 99|X-Ratelimit-Reset: " + in(time.Second), ourX},
		{answer.X, 200, looseX, ourX},
		{answer.X, 200, "X-Ratelimit-Remaining: -1|X-Ratelimit-Used: 7", ourX},
		{answer.X, 200, "X-Ratelimit-Remaining: NaN", ourX},
		{answer.X, 200, "X-Rate-Limit-Remaining: 2", theirs},
		{answer.X, 200, `Ratelimit: "b";r=2;t=9`, theirs},
		{answer.X, 200, manyTokens, ourX + "|" + manyTokens},
		{answer.X, 200, "Anthropic-Ratelimit-Tokens-Remaining: 0", theirs},
		{answer.X, 429, "Retry-After: 5", theirs},
		{answer.X, 503, "Retry-After: 5", theirs},
		{answer.X, 202, "Retry-After: 5", ourX + "|Retry-After: 5"},
		{answer.Draft03, 200, "Ratelimit-Limit: 10;w=21600|Ratelimit-Remaining: 7;w=21600", theirs},
		{answer.Draft03, 200, "Ratelimit-Policy: 500;w=9|Ratelimit-Limit: 500|Ratelimit-Remaining: 400", ourTriple},
		{answer.IETF, 429, "X-Ratelimit-Remaining: 0", theirs},
		{answer.IETF, 200, looseX, ourList + "|" + looseX},
		{answer.IETF, 200, "Ratelimit-Policy: 9;w=9|Ratelimit: limit=9, remaining=5, reset=9", theirs},
		{answer.IETF, 200, "Ratelimit-Policy: 900;w=9|Ratelimit: limit=900, remaining=500, reset=9", ourList},
		{answer.IETF, 200, `Ratelimit: "b";r=500;t=9, "c";r=1;t=9`, `Ratelimit-Policy: "per-key";q=100;w=60|Ratelimit: "b";r=500;t=9, "c";r=1;t=9, "per-key";r=99;t=60`},
	} {
		w := newFixture(t, 2, 100_000)
		deps := w.deps()
		deps.Keys = &keylimittest.New(t, true, keylimittest.Limit(100)).Service
		g, err := gate.New(gate.Config{Name: "edge", OnUnknown: gate.UnknownAllow, Headers: row.mode, Backends: backend}, deps)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(g.Close)
		a := (&keyed{Gate: g}).do(fmt.Sprint("/", row.status), "Fields: "+row.sent)
		var got []string
		for name, values := range a.Header {
			if strings.Contains(name, "Rate") || name == "Retry-After" {
				got = append(got, name+": "+strings.Join(values, ", "))
			}
		}
		if row.want == theirs {
			row.want = row.sent
		}
		slices.Sort(got)
		if a.StatusCode != row.status || !slices.Equal(got, slices.Sorted(strings.SplitSeq(row.want, "|"))) {
			t.Errorf("%d with %s\n got %d with %q\nwant %s", row.status, row.sent, a.StatusCode, got, row.want)
		}
	}
}
