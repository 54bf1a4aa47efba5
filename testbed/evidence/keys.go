package evidence

// Key is what the clients with one key were answered, at all nodes.
type Key struct {
	Admitted int64 `json:"admitted,omitempty"`
	Refused  int64 `json:"refused,omitempty"`
}

// The counters that a run with keys records in [Series].
const (
	KeyDecisions = "budget_key_decisions_total"
	KeyWaits     = KeyDecisions + `{how="wait"}`
)
