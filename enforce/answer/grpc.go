package answer

import (
	"net/http"
	"strconv"
	"strings"
	"time"
)

// A gRPC client reads HTTP 429 as UNAVAILABLE and retries at once. So a call gets a
// "trailers only" response: HTTP 200 without a body, with the gRPC status in the headers.

// The gRPC status codes to which HTTP statuses are mapped.
const (
	grpcInvalidArgument   = 3
	grpcDeadlineExceeded  = 4
	grpcPermissionDenied  = 7
	grpcResourceExhausted = 8
	grpcUnimplemented     = 12
	grpcInternal          = 13
	grpcUnavailable       = 14
)

func grpcCode(status int) int {
	switch status {
	case http.StatusBadRequest:
		return grpcInvalidArgument
	case http.StatusForbidden:
		return grpcPermissionDenied
	case http.StatusNotFound, http.StatusMethodNotAllowed, http.StatusNotImplemented:
		return grpcUnimplemented
	case http.StatusRequestTimeout, http.StatusGatewayTimeout:
		return grpcDeadlineExceeded
	case http.StatusRequestEntityTooLarge, http.StatusTooManyRequests:
		return grpcResourceExhausted
	case http.StatusBadGateway, http.StatusServiceUnavailable:
		return grpcUnavailable
	}
	return grpcInternal
}

// isGRPC reports whether r is a gRPC or gRPC-Web call, and returns its content type.
func isGRPC(r *http.Request) (kind string, ok bool) {
	if r == nil {
		return "", false
	}
	v := r.Header["Content-Type"]
	if len(v) != 1 {
		return "", false
	}
	rest, ok := strings.CutPrefix(v[0], "application/grpc")
	return v[0], ok && (rest == "" || strings.IndexByte("+;-", rest[0]) >= 0)
}

// PushbackField is the header or trailer from which a gRPC retry policy reads the delay before the
// next attempt.
const PushbackField = "grpc-retry-pushback-ms"

// Pushback returns the value for PushbackField: the wait in milliseconds, rounded up and at least
// 1, or -1 if waiting cannot help.
func Pushback(never bool, wait time.Duration) string {
	if never {
		return "-1"
	}
	return strconv.FormatInt(max(1, int64((wait+time.Millisecond-1)/time.Millisecond)), 10)
}

// endCall responds to a gRPC call with only a status.
func endCall(w http.ResponseWriter, kind string, code int, message string) {
	h := w.Header()
	h["Content-Type"] = []string{kind}
	h["Grpc-Status"] = []string{strconv.Itoa(code)}
	h["Grpc-Message"] = []string{grpcMessage(message)}
	w.WriteHeader(http.StatusOK)
}

// grpcMessage percent-encodes the characters that the Grpc-Message header cannot contain.
func grpcMessage(s string) string {
	const hex = "0123456789ABCDEF"
	var b strings.Builder
	for _, c := range []byte(s) {
		if c < ' ' || c > '~' || c == '%' {
			b.Write([]byte{'%', hex[c>>4], hex[c&15]})
		} else {
			b.WriteByte(c)
		}
	}
	return b.String()
}
