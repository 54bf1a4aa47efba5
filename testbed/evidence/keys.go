package evidence

// Key counts the responses to the requests with one client key, over all nodes.
type Key struct {
	Admitted int64 `json:"admitted,omitempty"`
	Refused  int64 `json:"refused,omitempty"`
}

// The counters that a run with keys records in [Series].
const (
	KeyDecisions = "budget_key_decisions_total"
	KeyWaits     = KeyDecisions + `{how="wait"}`
)
