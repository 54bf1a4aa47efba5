package dropin

import (
	"fmt"
	"strings"
	"testing"
)

const (
	withTLS = "GRPC_SERVER_USE_TLS=true GRPC_SERVER_TLS_CERT=/c GRPC_SERVER_TLS_KEY=/k "
	withXDS = "CONFIG_TYPE=GRPC_XDS_SOTW "
	aKey    = "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA="
)

func TestVariablesBecomeSettings(t *testing.T) {
	ports := func(s *envSettings) any {
		return []any{s.Config.Envoy[0].Listen, s.Config.Envoy[0].RateLimit.HTTP, s.Debug}
	}
	dir := func(s *envSettings) any { return s.Config.Envoy[0].RateLimit.Dir }
	beside := func(s *envSettings) any { return s.Config.Envoy[0].RateLimit.WatchRoot }
	service := func(s *envSettings) any { return s.Config.Envoy[0].RateLimit.Settings }
	xds := func(s *envSettings) any { return *s.Config.Envoy[0].RateLimit.XDS }
	tls := func(s *envSettings) any { return []any{s.Config.Envoy[0].TLS, s.KeyFrom} }
	log := func(s *envSettings) any { return s.Config.Log }
	peers := func(s *envSettings) any { return []any{s.Peers, s.Config.Gossip.Listen, s.Config.Gossip.Seeds} }
	metrics := func(s *envSettings) any { return []any{s.Prometheus, s.Statsd} }
	ignored := func(s *envSettings) any { return s.Ignored }
	for _, row := range []struct {
		env  string
		part func(*envSettings) any
		want string
	}{
		{"", ports, "[0.0.0.0:8081 0.0.0.0:8080 0.0.0.0:6070]"},
		{"HOST=:: PORT=1 GRPC_HOST=localhost GRPC_PORT=2 DEBUG_HOST= DEBUG_PORT=3", ports, "[127.0.0.1:2 [::]:1 0.0.0.0:3]"},
		{"GRPC_UDS=/run/rl.sock", ports, "[unix:/run/rl.sock "},
		{"GRPC_PORT=tcp://10.0.0.1:9 DEBUG_PORT=tcp://10.0.0.2:9", ports, "[0.0.0.0:8081 0.0.0.0:8080 0.0.0.0:6070]"},
		{"", dir, "/srv/runtime_data/current/config"},
		{"RUNTIME_ROOT=/data RUNTIME_SUBDIRECTORY=rl RUNTIME_WATCH_ROOT=False", dir, "/data/rl/config"},
		{"", beside, "true"},
		{"RUNTIME_WATCH_ROOT=false", beside, "false"},
		{"RUNTIME_APPDIRECTORY=", beside, "false"},
		{"RESPONSE_DYNAMIC_METADATA=true", service, "Metadata:true"},
		{"QUOTA_MODE=true STOP_CACHE_KEY_INCREMENT_WHEN_OVERLIMIT=true", service, "Quota:true StopIncrement:true"},
		{"CACHE_KEY_PREFIX=p HEALTHY_WITH_AT_LEAST_ONE_CONFIG_LOADED=true FORCE_START_WITHOUT_INITIAL_CONFIG=true", service, "Prefix:p NeedsDomain:true StartsBare:true"},
		{"SHADOW_MODE=1 LIMIT_RESPONSE_HEADERS_ENABLED=TRUE LIMIT_RESET_HEADER=R", service, "Shadow:true Quota:false"},
		{"LIMIT_RESPONSE_HEADERS_ENABLED=TRUE LIMIT_RESET_HEADER=R", service, "{Limit:RateLimit-Limit Remaining:RateLimit-Remaining Reset:R}"},
		{"LIMIT_RESET_HEADER=R NEAR_LIMIT_RATIO=0.5", service, "Reset:} Metadata:false NearLimit:0.5"},
		{"USE_CALENDAR_MONTH_RATE_LIMIT=true LIMIT_PER_UNIT_HEADERS_ENABLED=true LIMIT_REQUEST_HEADERS_ENABLED=true LIMIT_REQUEST_LIMIT_HEADER=L", service,
			"CalendarMonth:true RequestHeaders:{Limit:L Remaining:RateLimit-Remaining Reset:RateLimit-Reset} UnitHeaders:true"},
		{withXDS, xds, "{Address:localhost:18000 Node:default TLS:false"},
		{withXDS + "CONFIG_GRPC_XDS_SERVER_TLS_CACERT=/ca", xds, "TLS:false CAFile: "},
		{withXDS + "CONFIG_GRPC_XDS_SERVER_USE_TLS=true CONFIG_GRPC_XDS_SERVER_TLS_CACERT=/ca", xds, "TLS:true CAFile:/ca "},
		{withXDS + "CONFIG_GRPC_XDS_NODE_METADATA=a=1,b CONFIG_GRPC_XDS_CLIENT_ADDITIONAL_HEADERS=h:x:y", xds, "Metadata:map[a:1] Headers:map[h:x:y]"},
		{withTLS + "GRPC_CLIENT_TLS_CACERT=/ca GRPC_CLIENT_TLS_SAN=envoy", tls, "ClientCAFile:/ca ClientName:envoy MinVersion:1.2} /k]"},
		{withTLS + "SUBAK_GOSSIP_KEYS=" + aKey, tls, "1.2} ]"},
		{"GRPC_SERVER_TLS_KEY=/k", tls, "KeyFile: "},
		{"", log, "{Level:warn Format:text}"},
		{"LOG_LEVEL=TRACE LOG_FORMAT=JSON", log, "{Level:debug Format:json}"},
		{"", peers, "[0 127.0.0.1:0 []]"},
		{"SUBAK_PEERS=none KUBERNETES_SERVICE_HOST=h", peers, "[1 127.0.0.1:0 []]"},
		{"SUBAK_PEERS=rl,b:1,fd00::1 SUBAK_GOSSIP_LISTEN=10.0.0.1:9 SUBAK_GOSSIP_KEYS=" + aKey, peers, "[2 10.0.0.1:9 [rl:9 b:1 [fd00::1]:9]]"},
		{withTLS + "KUBERNETES_SERVICE_HOST=h", peers, "[3 0.0.0.0:7946 [pods:7946]]"},
		{"STATSD_PORT=udp://10.0.0.1:1", metrics, "[<nil> &{Address:localhost:8125 Network:tcp Every:10s"},
		{"USE_PROMETHEUS=true", metrics, "[&{Address::9090 Path:/metrics MapperFile: Millis:false} <nil>]"},
		{"USE_PROMETHEUS=true DISABLE_STATS=true", metrics, "[<nil> <nil>]"},
		{"USE_DOG_STATSD=true USE_DOG_STATSD_MOGRIFIERS=a DOG_STATSD_MOGRIFIER_A_PATTERN=(x) DOG_STATSD_MOGRIFIER_A_NAME=n DOG_STATSD_MOGRIFIER_A_TAGS=t:$1",
			metrics, "Name:n Tags:map[t:$1]"},
		{"REDIS_URL=r REDIS_AUTH=s MEMCACHE_HOST_PORT=m:1 TRACING_SERVICE_NAME=t PATH=/bin", ignored, "[MEMCACHE_HOST_PORT REDIS_AUTH REDIS_URL TRACING_SERVICE_NAME]"},
		{"REDIS_PORT=tcp://10.0.0.1:6379 REDIS_PORT_6379_TCP_ADDR=x REDIS_SERVICE_HOST=x REDIS_SERVICE_PORT_REDIS=1 RATELIMIT_PORT=tcp://x", ignored, "[]"},
		{"SUBAK_CLUSTER_DATA_DIR=/var/lib/subak SUBAK_CONFIG=/etc/x", func(s *envSettings) any { return []any{s.DataDir, s.Config.Cluster.DataDir, s.Config.Warnings()} }, "[/var/lib/subak  []]"},
	} {
		s, err := readSettings(strings.Fields(row.env), hostInfo{})
		if err != nil {
			t.Errorf("%s: %v", row.env, err)
			continue
		}
		got := fmt.Sprintf("%+v", row.part(s))
		if pointers, ok := row.part(s).([]any); ok { // %+v dereferences only top-level pointers
			got = fmt.Sprintf("["+strings.Repeat(" %+v", len(pointers))[1:]+"]", pointers...)
		}
		if !strings.Contains(got, row.want) {
			t.Errorf("%s:\n got %s\nwant %s", row.env, got, row.want)
		}
	}
}

func TestBadValuesNameTheirVariablesAndAreNotRepeated(t *testing.T) {
	for env, names := range map[string]string{
		"PORT=hush GRPC_PORT=65536 HOST=hush":                        "PORT GRPC_PORT HOST",
		"SHADOW_MODE=hush LOG_LEVEL=hush CONFIG_TYPE=hush":           "SHADOW_MODE LOG_LEVEL CONFIG_TYPE",
		"NEAR_LIMIT_RATIO=NaN STATS_FLUSH_INTERVAL=10":               "NEAR_LIMIT_RATIO STATS_FLUSH_INTERVAL",
		"GRPC_SERVER_USE_TLS=true":                                   "GRPC_SERVER_TLS_CERT GRPC_SERVER_TLS_KEY",
		withTLS + "GRPC_CLIENT_TLS_SAN=hush":                         "GRPC_CLIENT_TLS_CACERT",
		withXDS + "CONFIG_GRPC_XDS_CLIENT_ADDITIONAL_HEADERS=hush":   "CONFIG_GRPC_XDS_CLIENT_ADDITIONAL_HEADERS",
		"USE_PROMETHEUS=1 PROMETHEUS_ADDR=9090 PROMETHEUS_PATH=hush": "PROMETHEUS_ADDR PROMETHEUS_PATH",
		"USE_DOG_STATSD=1 USE_DOG_STATSD_MOGRIFIERS=a":               "DOG_STATSD_MOGRIFIER_A_PATTERN DOG_STATSD_MOGRIFIER_A_NAME",
		"SUBAK_PEERS=dns://hush":                                     "SUBAK_PEERS",
		"SUBAK_PEERS=hush/peers":                                     "SUBAK_PEERS",
		"SUBAK_PEERS=rl":                                             "SUBAK_GOSSIP_KEYS",
		"KUBERNETES_SERVICE_HOST=h":                                  "SUBAK_GOSSIP_KEYS",
		"SUBAK_GOSSIP_KEYS=hush":                                     "SUBAK_GOSSIP_KEYS",
	} {
		_, err := readSettings(strings.Fields(env), hostInfo{})
		for name := range strings.FieldsSeq(names) {
			if got := fmt.Sprint(err); !strings.Contains(got, "env "+name+":") || strings.Contains(got, "hush") {
				t.Errorf("%s: got %s, want %s without its value", env, got, name)
			}
		}
	}
}

func TestServicesOfOtherNamespacesOrPrefixesNeverJoin(t *testing.T) {
	names := map[string]bool{}
	for _, host := range []hostInfo{{}, {Namespace: "test"}, {Namespace: "live"}} {
		for _, prefix := range []string{"", "a"} {
			s, err := readSettings([]string{"CACHE_KEY_PREFIX=" + prefix}, host)
			if err != nil {
				t.Fatal(err)
			}
			names[s.Config.Cluster.Name] = true
		}
	}
	if len(names) != 6 {
		t.Errorf("six services have the clusters %v", names)
	}
}
