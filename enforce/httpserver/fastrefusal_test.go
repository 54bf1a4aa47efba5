package httpserver

import (
	"fmt"
	"math"
	"net/http"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/answer"
	"github.com/subak-io/subak/enforce/internal/cause"
)

// refusalChoices is the number of digits in the query that refuseAsAsked takes.
const refusalChoices = 7

var refusingClasses = []*answer.Class{
	answer.NewClass("api", "low"), answer.Plain.NewKeyLimit("api"), answer.WithError.NewClass("api", "low"),
	answer.NewClass("api", strings.Repeat("x", bodyBuffer)),
}

// refuseAsAsked sends a refusal, with one property chosen by each digit (0 to 3) of the query.
func refuseAsAsked(w http.ResponseWriter, r *http.Request) {
	choice := func(i int) int { return int(r.URL.RawQuery[i] - '0') }
	if choice(0) == 3 {
		w.Header()["X-Added"] = []string{"yes"}
	}
	refusingClasses[choice(1)].Refuse(w, answer.Refusal{
		Request: r, Fields: answer.Fields(choice(2)), Jitter: []time.Duration{0, 1, time.Second, 64 * time.Second}[choice(3)],
		Binding: enforce.Binding{
			Unit: "requests", Quota: 100 + int64(choice(4)), Window: time.Minute,
			Reset: []time.Duration{time.Second / 2, time.Second, time.Second + 1, math.MaxInt64}[choice(5)],
			Cause: []cause.Cause{cause.Class, cause.Repeat, cause.Each, cause.Blocked}[choice(6)],
		},
	})
	Release(w)
}

// Package answer caches refusals only on the fast path, so net/http shows the right bytes.
func TestACachedRefusalEqualsANewOne(t *testing.T) {
	pair := newServerPair(t, refuseAsAsked)
	rapid.Check(t, func(t *rapid.T) {
		query := []byte(strings.Repeat("0", refusalChoices))
		for range 8 {
			query[rapid.IntRange(0, refusalChoices-1).Draw(t, "property")] = rapid.ByteRange('0', '3').Draw(t, "value")
			var requests []byte
			for _, form := range rapid.SliceOfN(rapid.SampledFrom([]string{
				"GET /?%s HTTP/1.1", "HEAD /?%s HTTP/1.1", "GET /?%s HTTP/1.0",
				"GET /?%s HTTP/1.1\r\nConnection: close", "POST /?%s HTTP/1.1\r\nContent-Type: application/grpc-web",
			}), 2, 3).Draw(t, "forms") {
				requests = fmt.Appendf(requests, form+"\r\nHost: a\r\n\r\n", query)
			}
			got, want := normalizeResponses(pair.fast.ask([][]byte{requests})), normalizeResponses(pair.plain.ask([][]byte{requests}))
			if got != want || want == "" {
				t.Fatalf("%q: got\n%.2000q\nwant\n%.2000q", requests, got, want)
			}
		}
	})
}
