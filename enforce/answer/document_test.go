package answer_test

import (
	"encoding/json"
	"math"
	"net/http/httptest"
	"strconv"
	"testing"
	"time"

	"github.com/dunglas/httpsfv"
	"pgregory.net/rapid"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/answer"
	"github.com/subak-io/subak/enforce/internal/cause"
)

func TestEveryRefusalIsValidJSONAndHasValidStructuredFields(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		budget, class := rapid.String().Draw(t, "budget"), rapid.String().Draw(t, "class")
		b := enforce.Binding{
			Name: rapid.SampledFrom([]string{"", "each", "tenant-month"}).Draw(t, "name"), Unit: "x" + rapid.String().Draw(t, "unit"),
			Quota: rapid.Int64Range(0, 1e18).Draw(t, "quota"), Window: time.Duration(rapid.Int64Range(1, 1e7).Draw(t, "window")) * time.Second,
			Reset: time.Duration(rapid.Int64Range(0, math.MaxInt64).Draw(t, "reset")), Renews: rapid.Bool().Draw(t, "renews"),
			Cause: cause.Cause(rapid.IntRange(1, cause.Count-1).Draw(t, "cause")),
		}
		w, c := httptest.NewRecorder(), answer.WithError.NewClass(budget, class)
		c.Refuse(w, answer.Refusal{Binding: b, Jitter: 2 * time.Second})
		var doc struct {
			Budget, Class, Cause, Detail string
			RetryAfter                   *int64 `json:"retry_after"`
			Error                        struct{ Message string }
		}
		if err := json.Unmarshal(w.Body.Bytes(), &doc); err != nil {
			t.Fatalf("%s: %v", w.Body, err)
		}
		if doc.Budget != budget || doc.Class != class || doc.Cause != b.Cause.String() || doc.Detail != c.Detail(b, 2*time.Second) || doc.Error.Message != doc.Detail {
			t.Fatalf("%+v", doc)
		}
		if after := w.Header().Get("Retry-After"); (after == "") != b.Cause.Final() || after != "" && after != strconv.FormatInt(*doc.RetryAfter, 10) {
			t.Fatalf("Retry-After %q with %s", after, w.Body)
		}
		for _, field := range []string{"RateLimit", "RateLimit-Policy"} {
			if _, err := httpsfv.UnmarshalList(w.Header().Values(field)); err != nil {
				t.Fatalf("%s: %q: %v", field, w.Header().Values(field), err)
			}
		}
	})
}
