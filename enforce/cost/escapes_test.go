package cost

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/internal/gateway/llm"
)

func TestJSONEscapesChangeNoEstimate(t *testing.T) {
	for _, estimate := range []Estimate{Fixed, ByBody, ByModel} {
		charges := func(text string) (all [2]int64) {
			text = strings.Repeat(text, 100)
			body := []byte(`{"messages":[{"content":"` + text + `","` + text + `":1}]}`)
			req, err := llm.Read(httptest.NewRequest("POST", "/v1/chat/completions", nil), body)
			if err != nil {
				t.Fatal(err)
			}
			b := &Bill{Tickets: []enforce.Ticket{{Limiter: limiter(bucket, 1)}}, Tariffs: []*Tariff{NewTariff(Rule{Max: bucket, Estimate: estimate, Measure: Tokens})}}
			b.Call.Request = &req
			b.Admit(start, int64(len(body)))
			m, prompt := b.Meters[0], new(Prompt)
			all[0] = m.Paid()
			prompt.Write(body)
			m.Head(200, http.Header{})
			all[1], _ = m.End(start, Ending{Sent: true, Whole: true, RequestBytes: int64(len(body)), OpaqueBytes: prompt.OpaqueBytes()})
			return all
		}
		if plain, escaped := charges(`Ж漢😀</\n`), charges(`\u0416\u6f22\ud83d\ude00\u003c\/\u000a`); plain != escaped || plain[1] < 500 {
			t.Errorf("estimate %d charges %v at admission and at the end, and %v with escapes", estimate, plain, escaped)
		}
	}
}
