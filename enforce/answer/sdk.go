package answer

import (
	"net/http"
	"strconv"
	"time"

	"github.com/subak-io/subak/enforce"
)

// The SDKs of OpenAI and Anthropic try a 429 twice more, unless X-Should-Retry forbids it. Some
// versions sleep for all of Retry-After first, whatever their timeout. Others ignore one of a
// minute or more, and come back within a second.
const (
	sdkMaxWait = time.Minute
	// Both retries should not be spent before shares have followed the demand.
	sdkMinWait = 250 * time.Millisecond
)

// addSDKHeaders says whether a retry is worth its time, and then when, to the millisecond.
func addSDKHeaders(h http.Header, b *enforce.Binding, jitter time.Duration) {
	if b.Cause.Final() || b.Reset > sdkMaxWait {
		h["X-Should-Retry"] = []string{"false"}
		return
	}
	wait := min(max(b.Reset, sdkMinWait)+jitter+time.Millisecond-1, sdkMaxWait-time.Millisecond)
	h["Retry-After-Ms"] = []string{strconv.FormatInt(wait.Milliseconds(), 10)}
}

// appendError appends the members that SDKs show: OpenAI's read error, and Anthropic's message.
func appendError(dst, detail []byte, b *enforce.Binding) []byte {
	code := "rate_limit_exceeded"
	if b.Renews {
		code = "insufficient_quota"
	}
	dst = append(append(dst, `,"message":"`...), detail...)
	dst = append(append(dst, `","error":{"message":"`...), detail...)
	return append(append(append(dst, `","type":"rate_limit_error","code":"`...), code...), `"}`...)
}
