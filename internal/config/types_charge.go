package config

import "time"

// Charge describes how a request is charged to one class.
type Charge struct {
	// Budget names the budget to charge. Required.
	Budget string `yaml:"budget"`
	// Class names a class of the budget. Required if it has several.
	Class string `yaml:"class"`
	// Cost is a typical request's cost: admission needs that much available, and small token
	// buckets grow to fit it. Default 1. Required with a measure, but llm measures may omit it: all
	// nodes then share one bucket. See docs/reference/shared-buckets.md.
	Cost int64 `yaml:"cost,omitempty"`
	// Max caps one request's cost, and so the debt from a misreported cost. Responses that exceed
	// it are cut off. Default 10000000 for llm measures; otherwise required unless the cost is
	// fixed.
	Max int64 `yaml:"max,omitempty"`
	// Estimate is the provisional charge until the true cost is known: fixed (cost), body (cost
	// plus request body size), recent (the tenant's recent mean) or model (what the provider
	// reserves for the prompt and max_tokens). Default model for llm measures without a cost,
	// otherwise fixed.
	Estimate Estimate `yaml:"estimate,omitempty"`
	// BytesPerUnit converts the size of a body or generated text into budget units. Default 4.
	BytesPerUnit int64 `yaml:"bytes_per_unit" default:"4"`
	// Measure selects how the true cost is read from the response. Default none: the estimate is
	// final.
	Measure Measure `yaml:"measure" default:"none"`
	// Fields are the response headers or dotted JSON paths whose values add up to the cost.
	// Required with the measures header and json.
	Fields []string `yaml:"fields,omitempty"`
	// Unreported is the minimum charge for responses that report no cost. Default 0: the value of
	// cost.
	Unreported int64 `yaml:"unreported,omitempty" default:"0"`
	// AskUsage adds stream_options.include_usage to streamed OpenAI requests, unless the backend
	// rejects it. Default true for llm measures without a cost, otherwise false.
	AskUsage *bool `yaml:"ask_usage,omitempty"`
	// Timeout limits the total duration of a request whose cost is measured; 0s is unlimited.
	// Default 1h.
	Timeout time.Duration `yaml:"timeout" default:"1h"`
}

// Estimate selects how a request's cost is estimated before the response arrives.
type Estimate string

// Choices are in the order of cost.Estimate.
func (Estimate) Choices() []string { return []string{"fixed", "body", "recent", "model"} }

// Measure selects how a request's true cost is read from the response.
type Measure string

// Choices are in the order of cost.Measure.
func (Measure) Choices() []string {
	return []string{"none", "bytes", "time", "header", "json", "llm-tokens", "llm-input-tokens", "llm-output-tokens"}
}

// Concurrency limits the requests in flight at one listener of one node.
type Concurrency struct {
	// PerTenant limits each tenant's concurrent requests; further requests get a 429. Default 0:
	// unlimited.
	PerTenant int `yaml:"per_tenant" default:"0"`
	// PerBackend limits each backend's concurrent requests; if all are full, requests get a 503.
	// Default 0: unlimited.
	PerBackend int `yaml:"per_backend" default:"0"`
	// Queue is how many requests may wait for a free slot, at most 1000. Default 0.
	Queue int `yaml:"queue" default:"0"`
	// QueueTimeout is the maximum wait in the queue, 1ms to 1m. Default 1s.
	QueueTimeout time.Duration `yaml:"queue_timeout" default:"1s"`
}

// Shed holds the thresholds above which the process counts as overloaded and drops requests.
type Shed struct {
	// Delay sheds load when a tenth of runnable work waits longer than this for a CPU. Default 0s:
	// off.
	Delay time.Duration `yaml:"delay" default:"0s"`
	// Memory sheds load above this memory use. Default 0B: off.
	Memory Size `yaml:"memory" default:"0B"`
	// InFlight sheds load above this many concurrent requests. Default 0: off.
	InFlight int `yaml:"in_flight" default:"0"`
}
