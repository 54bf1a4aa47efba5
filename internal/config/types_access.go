package config

// AccessLog has a line of JSON for each request that a listener or an Envoy door decides. A
// reload changes it.
type AccessLog struct {
	// Requests says which are logged: none, refused or all. Default none.
	Requests LoggedRequests `yaml:"requests" default:"none"`
	// File is where the lines are appended. It is opened again when it has been rotated.
	// Default empty: standard output.
	File string `yaml:"file"`
}

// LoggedRequests is access_log.requests.
type LoggedRequests string

// Choices are in the order of accesslog.Requests.
func (LoggedRequests) Choices() []string { return []string{"none", "refused", "all"} }
