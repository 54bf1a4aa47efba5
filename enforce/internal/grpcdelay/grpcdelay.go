// Package grpcdelay reads the delay that a gRPC error states in a google.rpc.RetryInfo.
package grpcdelay

import (
	"encoding/base64"
	"strings"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/protobuf/proto"
)

// Of returns the delay in a status, or 0.
func Of(s *status.Status) time.Duration {
	for _, detail := range s.GetDetails() {
		var info errdetails.RetryInfo
		if detail.UnmarshalTo(&info) == nil {
			return info.GetRetryDelay().AsDuration()
		}
	}
	return 0
}

// InField returns the delay in the value of a grpc-status-details-bin field, or 0.
func InField(value string) time.Duration {
	encoded, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(value, "=")) // padding is optional
	var s status.Status
	if err != nil || proto.Unmarshal(encoded, &s) != nil {
		return 0
	}
	return Of(&s)
}
