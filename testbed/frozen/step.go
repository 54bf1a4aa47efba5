package frozen

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	quotav3 "github.com/envoyproxy/go-control-plane/envoy/service/rate_limit_quota/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/subak-io/subak/internal/model/api"
)

const (
	pollEvery = 100 * time.Millisecond
	pollMax   = time.Minute
)

// Step is one action at a node. Exactly one of Admin, Listener, Quota, Reload and Wait is set.
type Step struct {
	Node string `json:"node"`
	// Admin and Listener are the method and the path of a request to that address.
	Admin    string `json:"admin,omitempty"`
	Listener string `json:"listener,omitempty"`
	// Quota has the allowed and denied requests that an Envoy reports. The response is {"rate": N}, rounded.
	Quota *[2]uint64 `json:"quota,omitempty"`
	// Reload names the file that the node loads as its new configuration.
	Reload string `json:"reload,omitempty"`
	// Wait leaves the nodes time to make a change by themselves.
	Wait time.Duration `json:"wait,omitempty"`

	Header map[string]string `json:"header,omitempty"`
	// Body is JSON, and Upload names a file that is sent instead.
	Body   string `json:"body,omitempty"`
	Upload string `json:"upload,omitempty"`
	// Poll repeats the request until the response is right. A wrong response must then have no effect.
	Poll bool `json:"poll,omitempty"`

	// Status is that of the response, or 0 for 200.
	Status int `json:"status,omitempty"`
	// Want is a part of the response's JSON, as [Contains] defines it, and Text a part of its text.
	Want any    `json:"want,omitempty"`
	Text string `json:"text,omitempty"`
}

// Dialer connects to the address of a node.
type Dialer func(ctx context.Context, network, address string) (net.Conn, error)

// Send sends a step's request, and returns the body of the response, or an error if that is not the right one.
func (c *Case) Send(ctx context.Context, dial Dialer, s Step) ([]byte, error) {
	for deadline := time.Now().Add(pollMax); ; time.Sleep(pollEvery) {
		status, body, err := c.exchange(ctx, dial, s)
		if err == nil && s.accepts(status, body) {
			return body, nil
		}
		if !s.Poll || time.Now().After(deadline) {
			step, _ := json.Marshal(s)                                                                                   // cannot fail: Want was decoded from JSON
			return nil, fmt.Errorf("the step\n%s\ngets the status %d (error: %v) and\n%.6000s", step, status, err, body) //nolint:errorlint // err may be nil
		}
	}
}

func (s Step) accepts(status int, body []byte) bool {
	if status != max(s.Status, http.StatusOK) || !bytes.Contains(body, []byte(s.Text)) {
		return false
	}
	var got any
	return s.Want == nil || json.Unmarshal(body, &got) == nil && Contains(got, s.Want)
}

func (c *Case) exchange(ctx context.Context, dial Dialer, s Step) (status int, body []byte, err error) {
	n := c.Nodes[slices.IndexFunc(c.Nodes, func(n Node) bool { return n.Name == s.Node })]
	if s.Quota != nil {
		rate, err := FirstQuota(ctx, dial, n.Listener, s.Quota[0], s.Quota[1])
		return http.StatusOK, fmt.Appendf(nil, `{"rate": %g}`, math.Round(rate)), err
	}
	route, address := s.Admin, n.Admin
	if route == "" {
		route, address = s.Listener, n.Listener
	}
	content, mediaType := []byte(s.Body), "application/json"
	if s.Upload != "" {
		content, mediaType = c.Files[s.Upload], api.SnapshotMediaType
	}
	method, path, _ := strings.Cut(route, " ")
	req, err := http.NewRequestWithContext(ctx, method, "http://"+address+path, bytes.NewReader(content))
	if err != nil {
		return 0, nil, err
	}
	if len(content) > 0 {
		req.Header.Set("Content-Type", mediaType)
	}
	for name, value := range s.Header {
		req.Header.Set(name, value)
	}
	req.Host = req.Header.Get("Host")
	client := http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}, Timeout: pollMax}
	resp, err := client.Do(req)
	if err != nil {
		return 0, nil, err
	}
	defer resp.Body.Close()
	body, err = io.ReadAll(resp.Body)
	return resp.StatusCode, body, err
}

// Contains reports whether the decoded JSON got has all that want has. Objects may have more fields, and arrays
// more elements, in any order. null or an empty array in want demands a value that is absent, zero or empty.
func Contains(got, want any) bool {
	switch want := want.(type) {
	case nil:
		return isEmpty(got)
	case map[string]any:
		fields, ok := got.(map[string]any)
		for name, value := range want {
			ok = ok && Contains(fields[name], value)
		}
		return ok
	case []any:
		if len(want) == 0 {
			return isEmpty(got)
		}
		elements, _ := got.([]any)
		return !slices.ContainsFunc(want, func(w any) bool {
			return !slices.ContainsFunc(elements, func(g any) bool { return Contains(g, w) })
		})
	default:
		return got == want
	}
}

func isEmpty(v any) bool {
	if elements, ok := v.([]any); ok {
		return len(elements) == 0
	}
	return slices.Contains([]any{nil, false, 0.0, ""}, v)
}

// FirstQuota opens a stream as an Envoy does, reports five seconds of traffic, and returns the first rate that
// it is assigned. The stream stays open until ctx ends.
func FirstQuota(ctx context.Context, dial Dialer, address string, allowed, denied uint64) (float64, error) {
	conn, err := grpc.NewClient("passthrough:"+address, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) { return dial(ctx, "tcp", address) }))
	if err != nil {
		return 0, err
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	defer time.AfterFunc(pollMax, func() { _ = conn.Close() }).Stop()
	stream, err := quotav3.NewRateLimitQuotaServiceClient(conn).StreamRateLimitQuotas(ctx)
	if err != nil {
		return 0, err
	}
	err = stream.Send(&quotav3.RateLimitQuotaUsageReports{Domain: "edge", BucketQuotaUsages: []*quotav3.RateLimitQuotaUsageReports_BucketQuotaUsage{{
		BucketId:    &quotav3.BucketId{Bucket: map[string]string{"path": "/"}},
		TimeElapsed: durationpb.New(5 * time.Second), NumRequestsAllowed: allowed, NumRequestsDenied: denied,
	}}})
	for err == nil {
		var r *quotav3.RateLimitQuotaResponse
		r, err = stream.Recv()
		for _, a := range r.GetBucketAction() {
			if b := a.GetQuotaAssignmentAction().GetRateLimitStrategy().GetTokenBucket(); b != nil {
				return float64(b.TokensPerFill.GetValue()) / b.FillInterval.AsDuration().Seconds(), nil
			}
		}
	}
	return 0, err
}
