//go:build linux && frontends

package frontends

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	commonv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"
	rlsv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"github.com/goccy/go-yaml"
	"google.golang.org/grpc/metadata"

	"github.com/subak-io/subak/internal/sim/rig"
)

// envoy is a mock of Envoy's rate limit filter, which takes all its settings from the generated file.
type envoy struct {
	machine *machine
	nodes   []*envoyEndpoint // by priority
	calls   atomic.Int64
	filter  struct {
		Domain          string
		Timeout         time.Duration
		FailureModeDeny bool `yaml:"failure_mode_deny"`
		Service         struct {
			GRPC struct {
				Retry    *struct{}     `yaml:"retry_policy"`
				Metadata []envoyHeader `yaml:"initial_metadata"`
			} `yaml:"grpc_service"`
		} `yaml:"rate_limit_service"`
	}
	actions []struct {
		// Header is nil for the only other action that Subak generates, remote_address.
		Header *struct {
			Name string `yaml:"header_name"`
			Key  string `yaml:"descriptor_key"`
		} `yaml:"request_headers"`
	}
}

func newEnvoy(t *testing.T, m *machine) sender {
	e := &envoy{machine: m}
	snippet := m.snippet(t, "envoy")
	read := func(at string, into any) {
		path, err := yaml.PathString(at)
		must(t, err)
		must(t, path.Read(strings.NewReader(snippet), into))
	}
	read("$.http_filters[0].typed_config", &e.filter)
	read("$.rate_limits[0].actions", &e.actions)
	var cluster envoyCluster
	read("$.clusters[0]", &cluster)
	e.nodes = cluster.connect(t, m)
	return e.send
}

func (e *envoy) send(r *request) int {
	ctx, cancel := context.WithTimeout(context.Background(), e.filter.Timeout)
	defer cancel()
	for _, h := range e.filter.Service.GRPC.Metadata {
		ctx = metadata.AppendToOutgoingContext(ctx, h.Key, h.Value)
	}
	call := &rlsv3.RateLimitRequest{Domain: e.filter.Domain, Descriptors: []*commonv3.RateLimitDescriptor{e.descriptor(r)}}
	response, err := e.call(ctx, call)
	for err != nil && e.filter.Service.GRPC.Retry != nil && ctx.Err() == nil {
		rig.Sleep(ctx, 100*time.Millisecond)
		response, err = e.call(ctx, call)
	}
	if err != nil && e.filter.FailureModeDeny {
		return http.StatusInternalServerError
	}
	status := http.StatusTooManyRequests
	if response.GetOverallCode() != rlsv3.RateLimitResponse_OVER_LIMIT {
		status = e.machine.forward(r, originAddress)
	}
	if r.response == nil {
		r.response = http.Header{}
	}
	for _, added := range response.GetResponseHeadersToAdd() {
		r.response.Add(added.GetKey(), added.GetValue())
	}
	return status
}

// call uses the healthy endpoints of the best priority in turn.
func (e *envoy) call(ctx context.Context, call *rlsv3.RateLimitRequest) (*rlsv3.RateLimitResponse, error) {
	nodes := slices.DeleteFunc(slices.Clone(e.nodes), func(n *envoyEndpoint) bool { return (*n.healthy.Load()).Err() != nil })
	if len(nodes) == 0 {
		return nil, errors.New("no healthy upstream")
	}
	best := nodes[0].priority
	nodes = slices.DeleteFunc(nodes, func(n *envoyEndpoint) bool { return n.priority != best })
	n := nodes[int(e.calls.Add(1))%len(nodes)]
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(*n.healthy.Load(), cancel)()
	return rlsv3.NewRateLimitServiceClient(n.conn).ShouldRateLimit(ctx, call)
}

func (e *envoy) descriptor(r *request) *commonv3.RateLimitDescriptor {
	header := r.header()
	header.Set(":path", cmp.Or(r.url, r.path))
	header.Set(":method", cmp.Or(r.method, http.MethodGet))
	header.Set(":authority", cmp.Or(header.Get("Host"), siteAddress))
	d := &commonv3.RateLimitDescriptor{}
	for _, action := range e.actions {
		key, value := "remote_address", cmp.Or(r.source, netip.MustParseAddr("127.0.0.1")).String()
		if action.Header != nil {
			key, value = action.Header.Key, header.Get(action.Header.Name)
		}
		if value != "" {
			d.Entries = append(d.Entries, &commonv3.RateLimitDescriptor_Entry{Key: key, Value: value})
		}
	}
	return d
}
