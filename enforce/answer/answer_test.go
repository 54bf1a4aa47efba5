package answer_test

import (
	"encoding/json"
	"fmt"
	"math"
	"math/big"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/answer"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/internal/binding"
	"github.com/subak-io/subak/enforce/internal/cause"
)

// roundedUp returns n/d rounded up, and at least 1.
func roundedUp(n, d int64) int64 {
	q, rest := new(big.Int).QuoRem(big.NewInt(n), big.NewInt(d), new(big.Int))
	if rest.Sign() > 0 {
		q.Add(q, big.NewInt(1))
	}
	return max(1, q.Int64())
}

func TestSecondsAreWholeAndNeverTooFew(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		d := rapid.Int64Range(0, int64(24*time.Hour)).Draw(t, "wait")
		if got, want := answer.Seconds(time.Duration(d)), roundedUp(d, int64(time.Second)); got != want {
			t.Fatalf("%v is %d s, want %d", time.Duration(d), got, want)
		}
	})
}

func TestAWindowEarnsTheWholeBucket(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		q := enforce.Quota{
			Cap:  rapid.Int64Range(0, 1<<62/int64(allocator.Unit)).Draw(t, "cap"),
			Rate: allocator.Rate(rapid.Int64Range(0, int64(bucket.MaxRate)).Draw(t, "rate")),
		}
		want := int64(1) // a rate of zero has no window, but w must be at least 1
		if q.Rate > 0 {
			want = min(roundedUp(q.Cap*int64(allocator.Unit), int64(q.Rate)), math.MaxInt32) // a window has at most 68 years
		}
		if got := window(q); got != want {
			t.Fatalf("w=%d, want %d", got, want)
		}
	})
}

func TestWhatRemainsIsNotPromisedFasterThanThePolicy(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		q := enforce.Quota{
			Cap:  rapid.Int64Range(1, 1<<62/int64(allocator.Unit)).Draw(t, "cap"),
			Rate: allocator.Rate(rapid.Int64Range(0, int64(bucket.MaxRate)).Draw(t, "rate")),
			Full: time.Duration(rapid.Int64Range(0, int64(time.Hour)).Draw(t, "full")),
		}
		q.Tokens = rapid.Int64Range(0, q.Cap).Draw(t, "tokens")
		reset := answer.Seconds(limitOf(q).Reset)
		// r/t <= q/w, without fractions.
		promised := new(big.Int).Mul(big.NewInt(q.Tokens), big.NewInt(window(q)))
		if promised.Cmp(new(big.Int).Mul(big.NewInt(q.Cap), big.NewInt(reset))) > 0 {
			t.Fatalf("r=%d;t=%d of q=%d;w=%d", q.Tokens, reset, q.Cap, window(q))
		}
		if reset < answer.Seconds(q.Full) || reset > max(answer.Seconds(q.Full), window(q)) {
			t.Fatalf("t=%d, but full in %v, w=%d", reset, q.Full, window(q))
		}
	})
}

// A bucket that holds a minute at 10/s is full again 0.1 s after one token is taken.
func TestALargeBurstIsNoInvitationToSpendItInASecond(t *testing.T) {
	q := enforce.Quota{Rate: 10 * allocator.Unit, Cap: 600, Tokens: 599, Full: 100 * time.Millisecond}
	for fields, want := range map[answer.Fields]map[string]string{
		answer.IETF:    {"Ratelimit-Policy": `"origin/high";q=600;w=60`, "Ratelimit": `"origin/high";r=599;t=60`},
		answer.Draft03: {"Ratelimit-Limit": "600", "Ratelimit-Remaining": "599", "Ratelimit-Reset": "60"},
		answer.X:       {"X-Ratelimit-Limit": "600", "X-Ratelimit-Remaining": "599", "X-Ratelimit-Reset": "60"},
	} {
		h := http.Header{}
		answer.NewClass("origin", "high").Tell(h, fields, limitOf(q))
		if diff := cmp.Diff(want, quotaFields(h)); diff != "" {
			t.Error(diff)
		}
	}
}

func TestARefusalForEverNamesNoTime(t *testing.T) {
	for fields, want := range map[answer.Fields]map[string]string{
		answer.Off: nil, answer.IETF: {"Ratelimit-Policy": `"origin/high";q=25;w=3`},
		answer.Draft03: {"Ratelimit-Limit": "25"}, answer.X: {"X-Ratelimit-Limit": "25"},
	} {
		h, doc := refused(t, answer.Refusal{Wait: enforce.NoToken, Never: true, Quota: quota, Fields: fields})
		if diff := cmp.Diff(want, quotaFields(h)); diff != "" || h.Get("Retry-After") != "" {
			t.Errorf("Retry-After %q, %s", h.Get("Retry-After"), diff)
		}
		if detail := doc["detail"]; detail != `this request costs more than the burst of class "high" in budget "origin" at this node: waiting does not help` {
			t.Error(detail)
		}
	}
}

// refused returns the headers and problem document that a client receives when a real server
// refuses it.
func refused(t *testing.T, r answer.Refusal) (h http.Header, doc map[string]any) {
	t.Helper()
	class := answer.NewClass("origin", "high")
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { class.Refuse(w, r) }))
	defer srv.Close()
	resp, err := srv.Client().Get(srv.URL)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusTooManyRequests || resp.ContentLength <= 0 {
		t.Errorf("status %d, length %d", resp.StatusCode, resp.ContentLength)
	}
	if err := json.NewDecoder(resp.Body).Decode(&doc); err != nil {
		t.Fatal(err)
	}
	return resp.Header, doc
}

func TestARefusalIsWhole(t *testing.T) {
	h, doc := refused(t, answer.Refusal{Wait: 1100 * time.Millisecond, Jitter: 3 * time.Second, Fields: answer.Off})
	for name, want := range map[string]string{"Retry-After": "5", "Content-Type": "application/problem+json", "Cache-Control": "no-store"} {
		if got := h.Get(name); got != want {
			t.Errorf("%s: %q, want %q", name, got, want)
		}
	}
	want := map[string]any{
		"type": answer.QuotaExceeded, "title": "Request cannot be satisfied as assigned quota has been exceeded", "status": 429.0,
		"detail":            `budget "origin" has no capacity left for class "high" at this node`,
		"violated-policies": []any{"origin/high"}, "budget": "origin", "class": "high",
	}
	if diff := cmp.Diff(want, doc); diff != "" {
		t.Error(diff)
	}
}

// quota has a bucket of 25 at 10/s, with 7 in it and 1.8 s until it is full.
var quota = enforce.Quota{Rate: 10 * allocator.Unit, Cap: 25, Tokens: 7, Full: 1800 * time.Millisecond}

func TestQuotaFieldsOfBothResponses(t *testing.T) {
	for name, c := range map[string]struct {
		fields        answer.Fields
		refuse, admit map[string]string
	}{
		"off": {fields: answer.Off},
		"ietf": {
			fields: answer.IETF,
			refuse: map[string]string{"Ratelimit-Policy": `"origin/high";q=25;w=3`, "Ratelimit": `"origin/high";r=0;t=4`},
			admit:  map[string]string{"Ratelimit-Policy": `"origin/high";q=25;w=3`, "Ratelimit": `"origin/high";r=7;t=2`},
		},
		"draft03": {
			fields: answer.Draft03,
			refuse: map[string]string{"Ratelimit-Limit": "25", "Ratelimit-Remaining": "0", "Ratelimit-Reset": "4"},
			admit:  map[string]string{"Ratelimit-Limit": "25", "Ratelimit-Remaining": "7", "Ratelimit-Reset": "2"},
		},
		"x": {
			fields: answer.X,
			refuse: map[string]string{"X-Ratelimit-Limit": "25", "X-Ratelimit-Remaining": "0", "X-Ratelimit-Reset": "4"},
			admit:  map[string]string{"X-Ratelimit-Limit": "25", "X-Ratelimit-Remaining": "7", "X-Ratelimit-Reset": "2"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			h, _ := refused(t, answer.Refusal{Wait: 3100 * time.Millisecond, Quota: quota, Fields: c.fields})
			if diff := cmp.Diff(c.refuse, quotaFields(h)); diff != "" {
				t.Error("refused:", diff)
			}
			h = http.Header{}
			answer.NewClass("origin", "high").Tell(h, c.fields, limitOf(quota))
			if diff := cmp.Diff(c.admit, quotaFields(h)); diff != "" {
				t.Error("admitted:", diff)
			}
			for key := range h {
				if key != http.CanonicalHeaderKey(key) {
					t.Errorf("key %q: Get would not find it", key)
				}
			}
		})
	}
}

// quotaFields returns the rate limit headers in h, or nil if there are none.
func quotaFields(h http.Header) map[string]string {
	var got map[string]string
	for key, v := range h {
		if strings.Contains(strings.ToLower(key), "ratelimit") {
			if got == nil {
				got = map[string]string{}
			}
			got[key] = strings.Join(v, " and ")
		}
	}
	return got
}

// unquoted parses a structured-field string as specified in RFC 9651, 4.2.5. ok is false if s is
// invalid.
func unquoted(s string) (text string, ok bool) {
	if len(s) < 2 || s[0] != '"' || s[len(s)-1] != '"' {
		return "", false
	}
	var b strings.Builder
	for s = s[1 : len(s)-1]; s != ""; s = s[1:] {
		if s[0] == '\\' {
			if s = s[1:]; s == "" || s[0] != '"' && s[0] != '\\' {
				return "", false
			}
		} else if s[0] == '"' || s[0] < ' ' || s[0] > '~' {
			return "", false
		}
		b.WriteByte(s[0])
	}
	return b.String(), true
}

func TestAnyNameMakesAStructuredString(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		budget, class := rapid.String().Draw(t, "budget"), rapid.String().Draw(t, "class")
		want := strings.Map(func(r rune) rune {
			if r < ' ' || r > '~' {
				return -1
			}
			return r
		}, budget+"/"+class)
		c := answer.NewClass(budget, class)
		if got, ok := unquoted(c.Policy()); !ok || got != want {
			t.Fatalf("policy %s is %q, want %q", c.Policy(), got, want)
		}
		if !json.Valid(c.AppendDocument(nil, &enforce.Binding{Cause: cause.Class}, 0)) {
			t.Fatalf("no JSON: %s", c.AppendDocument(nil, &enforce.Binding{Cause: cause.Class}, 0))
		}
	})
}

func TestAProblemSaysItsStatusTwice(t *testing.T) {
	rec := httptest.NewRecorder()
	answer.ProblemTo(rec, nil, http.StatusBadGateway, `backend "b" is gone`)
	want := fmt.Sprintf(`{"detail":"backend \"b\" is gone","status":502,"title":%q,"type":"about:blank"}`+"\n", http.StatusText(http.StatusBadGateway))
	if rec.Code != http.StatusBadGateway || rec.Body.String() != want || rec.Header().Get("Content-Length") != strconv.Itoa(len(want)) {
		t.Errorf("%d, %v: %s", rec.Code, rec.Header(), rec.Body)
	}
}

// limitOf describes a bucket as a limiter does if it has no configured limit.
func limitOf(q enforce.Quota) enforce.Binding {
	return binding.OfBucket(q.Rate, q.Cap).With(q.Tokens, q.Full)
}

func window(q enforce.Quota) int64 { return int64(limitOf(q).Window / time.Second) }
