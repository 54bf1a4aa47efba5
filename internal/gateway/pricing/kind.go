package pricing

import "github.com/subak-io/subak/internal/base/money"

// Kind is a category of usage that may have its own price: a kind of token, a unit such as a second
// of audio, or a call to one of the provider's tools. The kinds are disjoint. Their numeric values
// are part of the stored format of bills, and must not change.
type Kind uint8

// The kinds of usage.
const (
	Input Kind = iota
	CachedInput
	CacheWrite
	CacheWriteHour
	AudioInput
	Output
	Reasoning
	AudioOutput
	ImageOutput
	Searches

	ImageInput
	VideoInput
	CachedAudio
	CachedImage
	CacheWrite12Hours
	VideoOutput
	Citations
	Characters
	InputSeconds
	OutputSeconds
	Images
	Pixels
	Queries
	Pages
	Requests
	MapSearches
	FileSearches
	CodeSessions
	Kinds // the number of kinds

	// BasicKinds is the number of kinds that a basic line of a stored bill can have.
	BasicKinds = Searches + 1
)

var kindNames = [Kinds]string{
	"input", "cached_input", "cache_write", "cache_write_hour", "audio_input", "output", "reasoning", "audio_output", "image_output", "searches",
	"image_input", "video_input", "cached_audio", "cached_image", "cache_write_12_hours", "video_output", "citations",
	"characters", "input_seconds", "output_seconds", "images", "pixels", "queries", "pages", "requests", "map_searches", "file_searches", "code_sessions",
}

func (k Kind) String() string { return kindNames[k] }

// KindNamed is the inverse of [Kind.String]. It returns Kinds for an unknown name.
func KindNamed(name string) (k Kind) {
	for k < Kinds && kindNames[k] != name {
		k++
	}
	return k
}

// General returns Input, CachedInput, CacheWrite or Output for a kind of token, and k itself for
// any other kind.
func (k Kind) General() Kind {
	switch k {
	case AudioInput, ImageInput, VideoInput:
		return Input
	case CachedAudio, CachedImage:
		return CachedInput
	case CacheWriteHour, CacheWrite12Hours:
		return CacheWrite
	case Reasoning, AudioOutput, ImageOutput, VideoOutput:
		return Output
	}
	return k
}

// IsToken reports whether k counts tokens of the prompt or the output.
func (k Kind) IsToken() bool { return (PromptKinds | OutputKinds).Has(k) }

// KindSet is a set of kinds, with one bit for each.
type KindSet uint64

// Sets of kinds.
const (
	PromptKinds KindSet = 1<<Output - 1 | 1<<ImageInput | 1<<VideoInput | 1<<CachedAudio | 1<<CachedImage | 1<<CacheWrite12Hours
	OutputKinds KindSet = 1<<Output | 1<<Reasoning | 1<<AudioOutput | 1<<ImageOutput | 1<<VideoOutput

	// optionalKinds appear on a bill only if their price differs from that of their general kind.
	optionalKinds KindSet = 1<<Reasoning | 1<<ImageInput | 1<<VideoInput | 1<<CachedAudio | 1<<CachedImage | 1<<VideoOutput
)

// Has reports whether k is in the set.
func (s KindSet) Has(k Kind) bool { return s>>k&1 == 1 }

// Tokens holds a count for each kind.
type Tokens [Kinds]int64

// Costs holds an amount of money for each kind.
type Costs [Kinds]money.Sum

// Of returns the total of some kinds.
func (c *Costs) Of(kinds KindSet) (sum money.Sum) {
	for k := range Kinds {
		if kinds.Has(k) && c[k] != (money.Sum{}) {
			sum = sum.Plus(c[k])
		}
	}
	return sum
}

// Total returns the total of all kinds.
func (c *Costs) Total() money.Sum { return c.Of(^KindSet(0)) }
