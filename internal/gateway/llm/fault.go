package llm

import (
	"cmp"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/subak-io/subak/internal/base/jsonscan"
)

// Fault is the cause of a provider's error.
type Fault uint8

// The causes. If an error shows several, the later one in this list applies.
const (
	NoFault     Fault = iota
	CallerFault       // the request would fail anywhere
	ServerFault       // the provider is overloaded or broken
	RateLimited
	KeyRejected // the API key is invalid, or its account is closed
	NoCredit    // the account has no money, or has reached its spending limit
	KeyLimited  // the API key may not make this request, but may make others
)

// OfAccount reports whether the fault affects all paid calls with the same API key.
func (f Fault) OfAccount() bool { return f == KeyRejected || f == NoCredit }

// OfKey reports whether another API key might not have the fault.
func (f Fault) OfKey() bool { return f.OfAccount() || f == KeyLimited }

// RunsModel reports whether a request's method and path are those of a call for a model's output.
func RunsModel(r *http.Request) bool {
	return r.Method == http.MethodPost && (routeAsWritten(r.URL.Path).api != Other || isOtherInferencePath(r.URL.Path)) &&
		!UsesNoTokens(r) && !strings.Contains(r.URL.Path, "/threads/")
}

// ListsModels reports whether a request asks for the provider's list of models.
func ListsModels(r *http.Request) bool {
	return r.Method == http.MethodGet && strings.HasSuffix(r.URL.Path, "/models")
}

// MayBlameKey reports whether some provider uses the status for a problem with an API key.
func MayBlameKey(status int) bool {
	return status >= http.StatusBadRequest && status <= http.StatusForbidden || status == http.StatusTooManyRequests
}

// FaultOf returns the cause of an error response. body is its start, without compression.
func FaultOf(status int, body []byte) Fault {
	e := errorFields{status: status}
	scanner := jsonscan.Scanner{Found: func(path, head []byte, weight int64) {
		e.read(strings.TrimPrefix(string(path), ".error"), head, weight)
	}}
	scanner.Write(body)
	return e.fault()
}

// errorFields collects the members of a provider's error object.
type errorFields struct {
	status    int // 0 in a stream, unless the error states one
	byCode    Fault
	message   string // its start
	truncated bool
}

// read takes a value whose path is relative to the error object.
func (e *errorFields) read(path string, head []byte, weight int64) {
	switch path {
	case "", ".message", ".Message":
		e.message, e.truncated = string(head), weight > int64(len(head)) || len(head) >= wholeMessageMax
	case ".type", ".code", ".details.reason", ".details.error_code":
		if status, err := strconv.Atoi(string(head)); err == nil && e.status == 0 {
			e.status = status
		}
		e.byCode = max(e.byCode, faultOfCode(string(head)))
	}
}

// wholeMessageMax is how many bytes of a value jsonscan keeps.
const wholeMessageMax = 128

func (e *errorFields) fault() Fault {
	stated := max(e.byCode, e.byMessage())
	switch {
	case stated.OfKey():
		return stated
	case e.status == http.StatusUnauthorized:
		return KeyRejected
	case e.status == http.StatusPaymentRequired:
		return NoCredit
	case e.status == http.StatusForbidden:
		return KeyLimited
	case e.status == http.StatusTooManyRequests:
		return RateLimited
	case e.status/100 == 4 && e.status != http.StatusRequestTimeout:
		return CallerFault
	}
	return cmp.Or(stated, ServerFault)
}

func faultOfCode(code string) Fault {
	switch code {
	case "invalid_api_key", "account_deactivated", "access_terminated", "organization_restricted", "organization_on_hold",
		"API_KEY_INVALID", "API_KEY_EXPIRED", "API_KEY_SERVICE_BLOCKED", "API_KEY_IP_ADDRESS_BLOCKED", "CONSUMER_SUSPENDED", "SERVICE_DISABLED":
		return KeyRejected
	case "insufficient_quota", "billing_not_active", "billing_hard_limit_reached", "billing_error", "enforced_spend_limit_reached", "BILLING_DISABLED":
		return NoCredit
	case "missing_scope":
		return KeyLimited
	case "rate_limit_exceeded", "rate_limit_error", "too_many_requests":
		return RateLimited
	case "server_error", "server_is_overloaded":
		return ServerFault
	case "context_length_exceeded", "content_filter", "request_too_large", "not_found_error":
		return CallerFault
	}
	if strings.HasPrefix(code, "invalid_") || strings.Contains(code, "image") || strings.Contains(code, "_policy") {
		return CallerFault
	}
	return NoFault
}

// byMessage recognizes the errors that have no code of their own.
//
// A validation error quotes the request, so a caller can choose part of its text. A message
// therefore counts only by its start. Anthropic even starts with the caller's text, as in "FIELD:
// Extra inputs are not permitted", so a message that may have that form does not count.
func (e *errorFields) byMessage() Fault {
	message := strings.ToLower(e.message)
	starts := func(texts ...string) bool {
		return slices.ContainsFunc(texts, func(text string) bool { return strings.HasPrefix(message, text) })
	}
	has := func(texts ...string) bool {
		return slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(message, text) })
	}
	switch {
	case e.status == http.StatusUnauthorized && has("scope", "permission", "data action", "not allowed to", "mcp server"),
		e.status == http.StatusPaymentRequired && has("this request", "tokens limit"): // OpenRouter could afford a smaller call
		return KeyLimited
	case e.status <= http.StatusBadRequest && (e.truncated || has(": ")):
		return NoFault
	case starts("your credit balance is too low", "you have reached your specified", "key limit exceeded", "your prepayment credits are depleted"),
		starts("your team ") && has("used all available credits"):
		return NoCredit
	case starts("this organization has been disabled", "organization has been restricted", "api key not valid", "api key expired",
		"your api key was reported as leaked", "the security token included in the request is"):
		return KeyRejected
	}
	return NoFault
}
