package llm

import (
	"strings"
	"testing"
)

func TestTheFaultOfAnError(t *testing.T) {
	const low = "Your credit balance is too low to access the Anthropic API. Please go to Plans & Billing to upgrade or purchase credits."
	saying := func(message string) string {
		return `{"type":"error","error":{"type":"invalid_request_error","message":"` + message + `"}}`
	}
	for _, tc := range []struct {
		status int
		body   string
		want   Fault
	}{
		{401, "", KeyRejected}, {402, "<html>", NoCredit}, {403, saying("no access to this model"), KeyLimited},
		{400, saying(low), NoCredit},
		{400, saying(strings.Replace(low, "&", `\u0026`, 1)), NoCredit},
		{400, saying("You have reached your specified workspace API usage limits. You will regain access on 2031-01-01 at 00:00 UTC."), NoCredit},
		{400, saying("This organization has been disabled."), KeyRejected},
		{429, `{"error":{"type":"insufficient_quota"}}`, NoCredit},
		{429, `{"error":{"type":"rate_limit_error","details":{"error_code":"enforced_spend_limit_reached"}}}`, NoCredit},
		{429, `{"error":{"code":429,"message":"You exceeded your current quota","status":"RESOURCE_EXHAUSTED"}}`, RateLimited},
		{400, `[{"error":{"code":400,"details":[{"reason":"API_KEY_INVALID"}]}}]`, KeyRejected},
		{403, `{"error":{"details":[{"reason":"CONSUMER_SUSPENDED"}]}}`, KeyRejected},
		{401, saying("You have insufficient permissions for this operation. Missing scopes: api.responses.write."), KeyLimited},
		{402, saying("This request requires more credits, or fewer max_tokens."), KeyLimited},
		{400, saying("Unknown model " + low), CallerFault},
		{400, saying(low + ": Extra inputs are not permitted"), CallerFault},
		{400, saying(low + low + ": Extra inputs are not permitted"), CallerFault},
		{400, `{"error":{"param":"insufficient_quota","input":{"error":{"code":"invalid_api_key"}}}}`, CallerFault},
	} {
		if got := FaultOf(tc.status, []byte(tc.body)); got != tc.want {
			t.Errorf("%d %s: fault %d, want %d", tc.status, tc.body, got, tc.want)
		}
	}
}
