package llm

import (
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/base/apierror"
)

func TestTheFaultOfAnError(t *testing.T) {
	const low = "Your credit balance is too low to access the Anthropic API. Please go to Plans & Billing to upgrade or purchase credits."
	saying := func(message string) string {
		return `{"type":"error","error":{"type":"invalid_request_error","message":"` + message + `"}}`
	}
	for _, tc := range []struct {
		status int
		body   string
		want   apierror.Fault
	}{
		{401, "", apierror.KeyRejected}, {402, "<html>", apierror.NoCredit}, {403, saying("no access to this model"), apierror.KeyLimited},
		{400, saying(low), apierror.NoCredit},
		{400, saying(strings.Replace(low, "&", `\u0026`, 1)), apierror.NoCredit},
		{400, saying("You have reached your specified workspace API usage limits. You will regain access on 2031-01-01 at 00:00 UTC."), apierror.NoCredit},
		{400, saying("This organization has been disabled."), apierror.KeyRejected},
		{429, `{"error":{"type":"insufficient_quota"}}`, apierror.NoCredit},
		{429, `{"error":{"type":"rate_limit_error","details":{"error_code":"enforced_spend_limit_reached"}}}`, apierror.NoCredit},
		{429, `{"error":{"code":429,"message":"You exceeded your current quota","status":"RESOURCE_EXHAUSTED"}}`, apierror.RateLimited},
		{400, `[{"error":{"code":400,"details":[{"reason":"API_KEY_INVALID"}]}}]`, apierror.KeyRejected},
		{403, `{"error":{"details":[{"reason":"CONSUMER_SUSPENDED"}]}}`, apierror.KeyRejected},
		{401, saying("You have insufficient permissions for this operation. Missing scopes: api.responses.write."), apierror.KeyLimited},
		{402, saying("This request requires more credits, or fewer max_tokens."), apierror.KeyLimited},
		{400, saying("Unknown model " + low), apierror.CallerFault},
		{400, saying(low + ": Extra inputs are not permitted"), apierror.CallerFault},
		{400, saying(low + low + ": Extra inputs are not permitted"), apierror.CallerFault},
		{400, `{"error":{"param":"insufficient_quota","input":{"error":{"code":"invalid_api_key"}}}}`, apierror.CallerFault},
	} {
		if got := FaultOf(tc.status, []byte(tc.body)); got != tc.want {
			t.Errorf("%d %s: fault %d, want %d", tc.status, tc.body, got, tc.want)
		}
	}
}
