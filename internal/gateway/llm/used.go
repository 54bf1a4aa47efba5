package llm

// Usage is the tokens of one answer, by the kinds that have their own price. No token is in two of
// the kinds, so they add up to all that the provider bills.
type Usage struct {
	// Model is the name that the answer gives, often with a date that the request's lacks. Tier is
	// its service tier in lower case, such as flex or priority. Either may be empty.
	Model, Tier string

	Input          int64 // that is none of the following
	CachedInput    int64 // read from a cache
	CacheWrite     int64 // written to a cache for the default time
	CacheWriteHour int64 // written for an hour
	AudioInput     int64
	Output         int64 // with reasoning, but none of the following
	AudioOutput    int64
	ImageOutput    int64

	// Reasoning is the part of Output that the model spent on thinking.
	Reasoning int64
	// Searches counts the provider's web searches, which are billed by the piece.
	Searches int64
	// Estimated says that the answer did not state all of this, and sizes or the estimate stand in.
	Estimated bool
}

// Prompt returns all kinds of input, by whose sum some models have a higher price.
func (u *Usage) Prompt() int64 {
	return u.Input + u.CachedInput + u.CacheWrite + u.CacheWriteHour + u.AudioInput
}

// Generated returns all kinds of output.
func (u *Usage) Generated() int64 { return u.Output + u.AudioOutput + u.ImageOutput }
