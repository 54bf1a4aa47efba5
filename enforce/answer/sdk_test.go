package answer_test

import (
	"encoding/json"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/answer"
	"github.com/subak-io/subak/enforce/internal/cause"
)

func TestAnSDKRetriesAShortWaitOnTimeAndFailsAtOnceOnALongOne(t *testing.T) {
	for name, tc := range map[string]struct {
		limit                 enforce.Binding
		retry, ms, code, says string
	}{
		"short":       {enforce.Binding{Cause: cause.Class, Reset: 1200*time.Millisecond + 1}, "", "1201", "rate_limit_exceeded", "try again in 2s"},
		"a moment":    {enforce.Binding{Cause: cause.Class}, "", "250", "rate_limit_exceeded", "try again in 1s"},
		"a minute":    {enforce.Binding{Cause: cause.Class, Reset: time.Minute}, "", "59999", "rate_limit_exceeded", "try again in 1m"},
		"an hour":     {enforce.Binding{Cause: cause.Each, Reset: time.Hour}, "false", "", "rate_limit_exceeded", "try again in 1h"},
		"never":       {enforce.Binding{Cause: cause.Blocked}, "false", "", "rate_limit_exceeded", "waiting does not help"},
		"spent month": {enforce.Binding{Cause: cause.Allowance, Name: "month", Renews: true, Reset: 72 * time.Hour}, "false", "", "insufficient_quota", `"b" has spent its allowance of 9 tokens/month; it renews in 3d`},
	} {
		tc.limit.Unit = "tokens"
		tc.limit.Quota = 9
		tc.limit.Window = time.Second
		w, plain := httptest.NewRecorder(), httptest.NewRecorder()
		answer.WithError.NewClass("b", "c").Refuse(w, answer.Refusal{Binding: tc.limit})
		answer.NewClass("b", "c").Refuse(plain, answer.Refusal{Binding: tc.limit})
		var body struct {
			Message string
			Error   struct{ Message, Code string }
		}
		if err := json.Unmarshal(w.Body.Bytes(), &body); err != nil || body.Message != body.Error.Message || !strings.HasSuffix(body.Message, tc.says) || body.Error.Code != tc.code {
			t.Errorf("%s: %s (%v)", name, w.Body, err)
		}
		if h := w.Header(); h.Get("X-Should-Retry") != tc.retry || h.Get("Retry-After-Ms") != tc.ms {
			t.Errorf("%s: %v", name, h)
		}
		if h := plain.Header(); h.Get("X-Should-Retry")+h.Get("Retry-After-Ms") != "" {
			t.Errorf("%s, not for a model: %v", name, h)
		}
	}
}
