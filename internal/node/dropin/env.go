package dropin

import (
	"cmp"
	"math"
	"path/filepath"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/base/yamlfile"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/ratelimit"
)

// The env*.go files convert the environment variables of envoyproxy/ratelimit into a node
// configuration. Variables that begin with SUBAK_ override the result, as they would override a
// configuration file.
//
// This code does no I/O: the environment and the facts about the host are passed in.

// defaultName is the name of the only frontend, and the placeholder for the node's name.
const defaultName = "ratelimit"

// hostInfo holds facts about the host that the environment variables do not provide.
type hostInfo struct {
	Namespace string // the pod's Kubernetes namespace, or ""
	IPv6Only  bool
}

// envSettings holds all settings of a replica, as read from the environment.
type envSettings struct {
	// Config has a placeholder as the node's name. The real name is derived from the address later.
	Config *config.Config
	Peers  discovery
	// KeyFrom is the TLS key file from which the gossip key is derived if no gossip key is
	// configured. All replicas are assumed to have the same TLS key file.
	KeyFrom string
	// DataDir stores the key counts and overrides. It is not in Config, because replicas may share
	// it and each needs its own subdirectory.
	DataDir string
	Debug   string // HOST:PORT
	metricsSettings
	Ignored []string // names of variables that are set but have no effect
}

// readSettings returns the settings, or a [config.Faults] that lists every invalid variable.
func readSettings(environ []string, host hostInfo) (*envSettings, error) {
	v := newVariables(environ)
	c := config.Default()
	c.Envoy, c.Log = []config.Envoy{v.envoyFrontend()}, v.log()
	s := &envSettings{Config: c, Peers: v.peers(), Debug: v.endpoint("DEBUG_HOST", "DEBUG_PORT", 6070).Address, metricsSettings: v.metrics(), Ignored: v.ignored()}
	s.DataDir = v.values[dataDirName]
	v.cluster(c, s.Peers, host)
	if len(v.faults) > 0 {
		return nil, v.faults
	}
	if err := config.Complete(c, v.subakVariables()); err != nil {
		return nil, err
	}
	v.seeds(c, s.Peers)
	if len(c.Gossip.Keys) == 0 && c.Gossip.KeyFile == "" {
		s.KeyFrom = c.Envoy[0].TLS.KeyFile
	}
	v.gossipKey(c, s.KeyFrom != "")
	if len(v.faults) > 0 {
		return nil, v.faults
	}
	return s, nil
}

func (v *variables) log() config.Log {
	level := v.choice("LOG_LEVEL", "warn", "trace", "debug", "info", "warn", "warning", "error", "fatal", "panic")
	level = cmp.Or(map[string]string{"trace": "debug", "warning": "warn", "fatal": "error", "panic": "error"}[level], level)
	log := config.Log{Level: config.Level(level), Format: "text"}
	if strings.EqualFold(v.values["LOG_FORMAT"], "json") {
		log.Format = "json"
	}
	return log
}

func (v *variables) envoyFrontend() (e config.Envoy) {
	yamlfile.SetDefaults(reflect.ValueOf(&e).Elem())
	e.Name, e.Listen = defaultName, v.endpoint("GRPC_HOST", "GRPC_PORT", 8081)
	if path := v.values["GRPC_UDS"]; path != "" {
		e.Listen = config.Endpoint{Network: "unix", Address: path}
	}
	e.MaxAge, e.MaxAgeGrace = v.duration("GRPC_MAX_CONNECTION_AGE", 24*time.Hour), v.duration("GRPC_MAX_CONNECTION_AGE_GRACE", time.Hour)
	if v.flag("GRPC_SERVER_USE_TLS", false) {
		const why = "name a PEM file, since GRPC_SERVER_USE_TLS is true"
		e.TLS.CertFile, e.TLS.KeyFile = v.required("GRPC_SERVER_TLS_CERT", why), v.required("GRPC_SERVER_TLS_KEY", why)
		e.TLS.ClientCAFile, e.TLS.ClientName = v.values["GRPC_CLIENT_TLS_CACERT"], v.values["GRPC_CLIENT_TLS_SAN"]
		if e.TLS.ClientName != "" {
			v.required("GRPC_CLIENT_TLS_CACERT", "name the clients' authority, or remove GRPC_CLIENT_TLS_SAN, which checks nothing without one")
		}
	}
	e.RateLimit = &config.RateLimit{
		HTTP: new(v.endpoint("HOST", "PORT", 8080)), MergeDomains: v.flag("MERGE_DOMAIN_CONFIG", false), Settings: v.serviceSettings(),
	}
	if v.choice("CONFIG_TYPE", "FILE", "FILE", "GRPC_XDS_SOTW") != "FILE" {
		e.RateLimit.XDS = v.xds()
		return e
	}
	// The files are watched regardless of RUNTIME_WATCH_ROOT. The variable only decides whether a
	// config.yaml next to the config directory is loaded.
	app := v.text("RUNTIME_APPDIRECTORY", "config")
	e.RateLimit.WatchRoot = v.flag("RUNTIME_WATCH_ROOT", true) && filepath.Base(app) == app && app != "."
	e.RateLimit.Dir = filepath.Join(cmp.Or(v.values["RUNTIME_ROOT"], "/srv/runtime_data/current"), v.values["RUNTIME_SUBDIRECTORY"], app)
	e.RateLimit.IgnoreDotFiles = v.flag("RUNTIME_IGNOREDOTFILES", false)
	return e
}

func (v *variables) serviceSettings() ratelimit.Settings {
	s := ratelimit.Settings{
		Shadow:        v.flag("SHADOW_MODE", false),
		Quota:         v.flag("QUOTA_MODE", false),
		StopIncrement: v.flag("STOP_CACHE_KEY_INCREMENT_WHEN_OVERLIMIT", false),
		Metadata:      v.flag("RESPONSE_DYNAMIC_METADATA", false),
		Prefix:        v.values["CACHE_KEY_PREFIX"],
		NeedsDomain:   v.flag("HEALTHY_WITH_AT_LEAST_ONE_CONFIG_LOADED", false),
		StartsBare:    v.flag("FORCE_START_WITHOUT_INITIAL_CONFIG", false),
		NearLimit: parsed(v, "NEAR_LIMIT_RATIO", 0, "a number from 0 to 1", "0.8", func(s string) (float32, bool) {
			f, err := strconv.ParseFloat(s, 32)
			return max(float32(f), math.SmallestNonzeroFloat32), err == nil && f >= 0 && f <= 1 // avoid exactly 0, which would select the default
		}),
	}
	s.CalendarMonth, s.UnitHeaders = v.flag("USE_CALENDAR_MONTH_RATE_LIMIT", false), v.flag("LIMIT_PER_UNIT_HEADERS_ENABLED", false)
	s.Headers = v.headers("LIMIT_RESPONSE_HEADERS_ENABLED", "LIMIT_")
	s.RequestHeaders = v.headers("LIMIT_REQUEST_HEADERS_ENABLED", "LIMIT_REQUEST_")
	return s
}

// headers reads the header names from the variables that begin with prefix, if the variable named
// by enabled is true.
func (v *variables) headers(enabled, prefix string) ratelimit.Headers {
	if !v.flag(enabled, false) {
		return ratelimit.Headers{}
	}
	return ratelimit.Headers{
		Limit:     cmp.Or(v.values[prefix+"LIMIT_HEADER"], "RateLimit-Limit"),
		Remaining: cmp.Or(v.values[prefix+"REMAINING_HEADER"], "RateLimit-Remaining"),
		Reset:     cmp.Or(v.values[prefix+"RESET_HEADER"], "RateLimit-Reset"),
	}
}

func (v *variables) xds() *config.RateLimitXDS {
	x := &config.RateLimitXDS{
		Address:  cmp.Or(v.values["CONFIG_GRPC_XDS_SERVER_URL"], "localhost:18000"),
		Node:     cmp.Or(v.values["CONFIG_GRPC_XDS_NODE_ID"], "default"),
		Headers:  v.pairs("CONFIG_GRPC_XDS_CLIENT_ADDITIONAL_HEADERS"),
		Metadata: map[string]string{},
		MaxBytes: v.number("XDS_CLIENT_MAX_MSG_SIZE_IN_BYTES", 0, math.MaxInt32),
		RetryMin: v.duration("XDS_CLIENT_BACKOFF_INITIAL_INTERVAL", 0),
		RetryMax: v.duration("XDS_CLIENT_BACKOFF_MAX_INTERVAL", 0),
		TLS:      v.flag("CONFIG_GRPC_XDS_SERVER_USE_TLS", false),
	}
	for pair := range strings.SplitSeq(v.values["CONFIG_GRPC_XDS_NODE_METADATA"], ",") {
		if key, value, ok := strings.Cut(pair, "="); ok {
			x.Metadata[key] = value
		}
	}
	if !x.TLS {
		return x
	}
	x.CAFile, x.ServerName = v.values["CONFIG_GRPC_XDS_SERVER_TLS_CACERT"], v.values["CONFIG_GRPC_XDS_SERVER_TLS_SAN"]
	if cert, key := "CONFIG_GRPC_XDS_CLIENT_TLS_CERT", "CONFIG_GRPC_XDS_CLIENT_TLS_KEY"; v.values[cert]+v.values[key] != "" {
		const why = "name both the client's certificate and its key, or neither"
		x.CertFile, x.KeyFile = v.required(cert, why), v.required(key, why)
	}
	return x
}
