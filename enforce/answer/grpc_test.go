package answer_test

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/subak-io/subak/enforce/answer"
)

// called returns the status and the fields of gRPC that a call of that content type gets.
func called(kind string, say func(http.ResponseWriter, *http.Request)) (status int, fields map[string]string) {
	r := httptest.NewRequest(http.MethodPost, "/shop.Orders/Place", nil)
	r.Header.Set("Content-Type", kind)
	rec := httptest.NewRecorder()
	say(rec, r)
	fields = map[string]string{}
	for _, name := range []string{"Content-Type", "Grpc-Status", "Grpc-Message", "Grpc-Retry-Pushback-Ms"} {
		if v := rec.Header().Get(name); v != "" {
			fields[name] = v
		}
	}
	return rec.Code, fields
}

func TestACallIsRefusedInTermsOfGRPC(t *testing.T) {
	class := answer.NewClass("origin", "high")
	for name, tc := range map[string]struct {
		refusal answer.Refusal
		want    map[string]string
	}{
		"for a while": {answer.Refusal{Wait: 70100 * time.Microsecond, Jitter: 2 * time.Second}, map[string]string{
			"Grpc-Retry-Pushback-Ms": "2071", "Grpc-Message": `budget "origin" has no capacity left for class "high" at this node`,
		}},
		"for ever": {answer.Refusal{Never: true}, map[string]string{
			"Grpc-Retry-Pushback-Ms": "-1",
			"Grpc-Message":           `this request costs more than the burst of class "high" in budget "origin" at this node: waiting does not help`,
		}},
	} {
		for _, kind := range []string{"application/grpc", "application/grpc+proto", "application/grpc-web-text"} {
			status, got := called(kind, func(w http.ResponseWriter, r *http.Request) {
				tc.refusal.Request = r
				class.Refuse(w, tc.refusal)
			})
			tc.want["Content-Type"], tc.want["Grpc-Status"] = kind, "8"
			if diff := cmp.Diff(tc.want, got); status != http.StatusOK || diff != "" {
				t.Errorf("%s, %s: status %d: %s", name, kind, status, diff)
			}
		}
	}
	// A request that is not a gRPC call gets a plain HTTP refusal.
	for _, kind := range []string{"application/grpcx", "application/json", ""} {
		if status, got := called(kind, func(w http.ResponseWriter, r *http.Request) { class.Refuse(w, answer.Refusal{Request: r}) }); status != 429 || got["Grpc-Status"] != "" {
			t.Errorf("%q: status %d, %v", kind, status, got)
		}
	}
}

func TestEveryProblemHasAStatusOfGRPC(t *testing.T) {
	for status, want := range map[int]string{400: "3", 403: "7", 404: "12", 405: "12", 408: "4", 413: "8", 500: "13", 502: "14", 503: "14", 504: "4", 508: "13"} {
		got, fields := called("application/grpc", func(w http.ResponseWriter, r *http.Request) { answer.ProblemTo(w, r, status, "100 % é") })
		if got != http.StatusOK || fields["Grpc-Status"] != want || fields["Grpc-Message"] != "100 %25 %C3%A9" {
			t.Errorf("%d: %d, %v, want grpc-status %s", status, got, fields, want)
		}
	}
	_, fields := called("application/grpc", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Retry-After", "2")
		answer.ProblemTo(w, r, http.StatusServiceUnavailable, "full")
	})
	if fields["Grpc-Retry-Pushback-Ms"] != "2000" {
		t.Errorf("%v, want a pushback of 2 s", fields)
	}
}
