package keyapi

import "net/http"

// UnknownStatus is the status of a request whose outcome was not seen. Every limit counts it, so
// that a client gains nothing by hanging up, but it leads to no ban.
const UnknownStatus = 0

// StatusOfGRPC returns the HTTP status by which count_status refers to a gRPC status code.
// CANCELLED and DEADLINE_EXCEEDED give UnknownStatus, because a client can cause them at will.
func StatusOfGRPC(code int) int {
	switch code {
	case 0: // OK
		return http.StatusOK
	case 3, 9, 11: // INVALID_ARGUMENT, FAILED_PRECONDITION, OUT_OF_RANGE
		return http.StatusBadRequest
	case 16: // UNAUTHENTICATED
		return http.StatusUnauthorized
	case 7: // PERMISSION_DENIED
		return http.StatusForbidden
	case 5: // NOT_FOUND
		return http.StatusNotFound
	case 6, 10: // ALREADY_EXISTS, ABORTED
		return http.StatusConflict
	case 8: // RESOURCE_EXHAUSTED
		return http.StatusTooManyRequests
	case 2, 13, 15: // UNKNOWN, INTERNAL, DATA_LOSS
		return http.StatusInternalServerError
	case 12: // UNIMPLEMENTED
		return http.StatusNotImplemented
	case 14: // UNAVAILABLE
		return http.StatusServiceUnavailable
	}
	return UnknownStatus
}
