// Package dryrun describes what a listener would charge for one request, and why.
//
// Package gate fills in a [Result] with the code that decides real requests, and charges nothing. The JSON
// keys are part of the output of "subak config check --request".
package dryrun

// Frontend is the way in which a request reaches a listener.
type Frontend string

// The frontends of a listener.
const (
	Proxy Frontend = "proxy" // the listener forwards the request itself
	Check Frontend = "check" // another proxy sends a forward-auth check
	Quota Frontend = "quota" // a proxy with quotas asks about the request
)

// Result is what one listener does with a request.
type Result struct {
	Listener string   `json:"listener"`
	Frontend Frontend `json:"frontend"`
	Client   Client   `json:"client"`
	// Method, Host and Path are those that the rules see. Team and Model are empty except at a model gateway.
	Method string `json:"method,omitempty"`
	Host   string `json:"host,omitempty"`
	Path   string `json:"path,omitempty"`
	Team   string `json:"team,omitempty"`
	Model  string `json:"model,omitempty"`

	// Status is set if the request is refused before any limit is charged, and Problem says why.
	Status  int    `json:"status,omitempty"`
	Problem string `json:"problem,omitempty"`
	// Exempt says why no limit applies, if that is so by design.
	Exempt string `json:"exempt,omitempty"`

	Rules []Rule `json:"rules,omitempty"`
	// Default is set if some reading of the request matches no rule, so that on_unknown applies.
	Default   bool       `json:"default"`
	Charges   []Charge   `json:"charges,omitempty"`
	KeyLimits []KeyLimit `json:"key_limits,omitempty"`
	Notes     []string   `json:"notes,omitempty"`
}

// Client is the address by which the request is counted.
type Client struct {
	Address string `json:"address,omitempty"`
	// Header is the one that the address was read from. It is empty for the address of the connection.
	Header string `json:"header,omitempty"`
	// Trusted is set if the peer is in trusted_peers, or if there are none.
	Trusted bool `json:"trusted_peer"`
}

// Rule is one of the listener's rules.
type Rule struct {
	Index   int    `json:"index"`
	Match   string `json:"match"`
	Applies bool   `json:"applies"`
	// Unmet is empty for a rule that does not apply only because an earlier one does.
	Unmet []Unmet `json:"unmet,omitempty"`
}

// Unmet is a condition that the request does not meet.
type Unmet struct {
	// Condition is the field of the match, and Name that of a header, cookie or parameter.
	Condition string `json:"condition"`
	Name      string `json:"name,omitempty"`
	// Want is the condition's value, and Got has the request's values.
	Want   string   `json:"want,omitempty"`
	Got    []string `json:"got,omitempty"`
	Remark string   `json:"remark,omitempty"`
}

// Charge is what the request pays to one class of a budget.
type Charge struct {
	Budget string `json:"budget"`
	Class  string `json:"class"`
	Limit  string `json:"limit"` // of the whole budget
	// Cost is 0 if it is measured.
	Cost   int64   `json:"cost,omitempty"`
	Tenant *string `json:"tenant,omitempty"`
	// Egress marks the budget for the bytes of the response, and Backend one that depends on the backend chosen.
	Egress  bool `json:"egress,omitempty"`
	Backend bool `json:"backend,omitempty"`
	Shadow  bool `json:"shadow,omitempty"`
}

// KeyLimit is one of the key limits.
type KeyLimit struct {
	Name    string `json:"name"`
	Applies bool   `json:"applies"`
	// Because is the reason why the limit does not apply, unless Missed has it.
	Because string `json:"because,omitempty"`
	// Missed has the limit's matches if it does not apply, and otherwise its exceptions and its higher classes.
	Missed []Missed `json:"missed,omitempty"`

	// Key is the text by which subak key names the key, and Per lists its parts.
	Key *string `json:"key,omitempty"`
	Per string  `json:"per,omitempty"`
	// Amount is as in the file, such as 100/min or blocked. Source is default, plan, keys or keys_file.
	Amount string `json:"amount,omitempty"`
	Burst  int64  `json:"burst,omitempty"`
	Source string `json:"source,omitempty"`
	Plan   string `json:"plan,omitempty"`
	Class  string `json:"class,omitempty"`
	// Cost is 0 if it is measured, or if the request costs nothing here.
	Cost   int64    `json:"cost,omitempty"`
	Shadow bool     `json:"shadow,omitempty"`
	Notes  []string `json:"notes,omitempty"`
}

// Missed is a match of a key limit, of its except or of a class, that does not select the request.
type Missed struct {
	// Field is the path below the key limit, such as match[1] or match.except.
	Field string  `json:"field"`
	Unmet []Unmet `json:"unmet,omitempty"`
	// Except describes the exception that the request meets, if Unmet is empty.
	Except string `json:"except,omitempty"`
	// Class is the class that the match would select, if it is that of a class.
	Class string `json:"class,omitempty"`
}
