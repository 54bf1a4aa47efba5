package llm

import (
	"cmp"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/subak-io/subak/internal/base/apierror"
	"github.com/subak-io/subak/internal/base/jsonscan"
)

// RunsModel reports whether a request's method and path are those of a call for a model's output.
func RunsModel(r *http.Request) bool {
	if r.Method != http.MethodPost {
		return false
	}
	isInferencePath := routeAsWritten(r.URL.Path).api != Other || isOtherInferencePath(r.URL.Path)
	return isInferencePath && !UsesNoTokens(r) && !strings.Contains(r.URL.Path, "/threads/")
}

// ListsModels reports whether a request asks for the provider's list of models.
func ListsModels(r *http.Request) bool {
	return r.Method == http.MethodGet && strings.HasSuffix(r.URL.Path, "/models")
}

// FaultOf returns the cause of an error response. body is its start, without compression.
func FaultOf(status int, body []byte) apierror.Fault {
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
	byCode    apierror.Fault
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

func (e *errorFields) fault() apierror.Fault {
	stated := max(e.byCode, e.byMessage())
	switch {
	case stated.OfKey():
		return stated
	case e.status == http.StatusUnauthorized:
		return apierror.KeyRejected
	case e.status == http.StatusPaymentRequired:
		return apierror.NoCredit
	case e.status == http.StatusForbidden:
		return apierror.KeyLimited
	case e.status == http.StatusTooManyRequests:
		return apierror.RateLimited
	case e.status/100 == 4 && e.status != http.StatusRequestTimeout:
		return apierror.CallerFault
	}
	return cmp.Or(stated, apierror.ServerFault)
}

func faultOfCode(code string) apierror.Fault {
	switch code {
	case "invalid_api_key", "account_deactivated", "access_terminated", "organization_restricted", "organization_on_hold",
		"API_KEY_INVALID", "API_KEY_EXPIRED", "API_KEY_SERVICE_BLOCKED", "API_KEY_IP_ADDRESS_BLOCKED", "CONSUMER_SUSPENDED", "SERVICE_DISABLED":
		return apierror.KeyRejected
	case "insufficient_quota", "billing_not_active", "billing_hard_limit_reached", "billing_error", "enforced_spend_limit_reached", "BILLING_DISABLED":
		return apierror.NoCredit
	case "missing_scope":
		return apierror.KeyLimited
	case "rate_limit_exceeded", "rate_limit_error", "too_many_requests":
		return apierror.RateLimited
	case "server_error", "server_is_overloaded":
		return apierror.ServerFault
	case "context_length_exceeded", "content_filter", "request_too_large", "not_found_error":
		return apierror.CallerFault
	}
	if strings.HasPrefix(code, "invalid_") || strings.Contains(code, "image") || strings.Contains(code, "_policy") {
		return apierror.CallerFault
	}
	return apierror.NoFault
}

// byMessage recognizes the errors that have no code of their own.
//
// A validation error quotes the request, so a caller can choose part of its text. A message
// therefore counts only by its start. Anthropic even starts with the caller's text, as in "FIELD:
// Extra inputs are not permitted", so a message that may have that form does not count.
func (e *errorFields) byMessage() apierror.Fault {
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
		return apierror.KeyLimited
	case e.status <= http.StatusBadRequest && (e.truncated || has(": ")):
		return apierror.NoFault
	case starts("your credit balance is too low", "you have reached your specified", "key limit exceeded", "your prepayment credits are depleted"),
		starts("your team ") && has("used all available credits"):
		return apierror.NoCredit
	case starts("this organization has been disabled", "organization has been restricted", "api key not valid", "api key expired",
		"your api key was reported as leaked", "the security token included in the request is"):
		return apierror.KeyRejected
	}
	return apierror.NoFault
}
