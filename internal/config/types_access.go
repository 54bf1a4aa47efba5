package config

// AccessLog configures a JSON log line for each request that a listener or Envoy service decides.
// It is reloadable.
type AccessLog struct {
	// Requests selects the requests to log; refused includes those that queued for long. Default none.
	Requests LoggedRequests `yaml:"requests" default:"none"`
	// RefusalsPerSecond limits the lines for each listener, cause and class if requests is refused. Bursts of
	// 100 times as many pass, and a summary line counts the rest. 0 is unlimited. Default 10.
	RefusalsPerSecond int `yaml:"refusals_per_second" default:"10"`
	// File is the log's path, reopened after rotation. Default empty: standard output.
	File string `yaml:"file"`
}

// LoggedRequests is the value of access_log.requests.
type LoggedRequests string

// Choices are in the order of accesslog.Requests.
func (LoggedRequests) Choices() []string { return []string{"none", "refused", "all"} }
