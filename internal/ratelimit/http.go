package ratelimit

import (
	"context"
	"fmt"
	"io"
	"net/http"

	ratelimitv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
)

// ShouldRateLimitFunc is the ShouldRateLimit method of the rate limit service.
type ShouldRateLimitFunc func(context.Context, *ratelimitv3.RateLimitRequest) (*ratelimitv3.RateLimitResponse, error)

// maxBodyBytes limits the request body of /json. It equals the size limit of a gRPC message.
const maxBodyBytes = 1 << 20

const bodyExample = `{"domain": "shop", "descriptors": [{"entries": [{"key": "user", "value": "alice"}]}]}`

// Handler serves /healthcheck, and /json, which calls shouldRateLimit with messages in protobuf's
// JSON encoding.
func Handler(shouldRateLimit ShouldRateLimitFunc, ready func() (ok bool, reason string)) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("/json", shouldRateLimit)
	mux.HandleFunc("/healthcheck", func(w http.ResponseWriter, _ *http.Request) {
		if ok, reason := ready(); !ok {
			http.Error(w, reason, http.StatusInternalServerError)
			return
		}
		_, _ = io.WriteString(w, "OK") // fails only if the client has disconnected
	})
	return mux
}

func (f ShouldRateLimitFunc) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxBodyBytes))
	var request ratelimitv3.RateLimitRequest
	if err == nil {
		if err = protojson.Unmarshal(body, &request); err != nil {
			err = fmt.Errorf("%w; fix: send a body such as %s", err, bodyExample)
		}
	}
	var response *ratelimitv3.RateLimitResponse
	if err == nil {
		response, err = f(r.Context(), &request)
	}
	if err == nil {
		body, err = protojson.Marshal(response)
	}
	switch {
	case status.Code(err) == codes.Unavailable:
		http.Error(w, status.Convert(err).Message(), http.StatusServiceUnavailable)
		return
	case err != nil:
		http.Error(w, status.Convert(err).Message(), http.StatusBadRequest)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	if response.GetOverallCode() == ratelimitv3.RateLimitResponse_OVER_LIMIT {
		w.WriteHeader(http.StatusTooManyRequests)
	}
	_, _ = w.Write(body) // fails only if the client has disconnected
}
