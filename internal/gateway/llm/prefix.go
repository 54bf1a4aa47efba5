package llm

import (
	"bytes"
	"crypto/sha256"
	"hash"
	"time"
)

const (
	// prefixStep is the number of bytes of text between the prefixes that end anywhere. It is about
	// twice the step in which OpenAI's earlier models cache.
	prefixStep = 1024
	// prefixesMax bounds the memory for a body of tiny blocks. No model accepts a prompt with that many.
	prefixesMax = 1 << 15
)

// prefixParser hashes the keys and values of a prompt as one text. Whatever has weight is hashed, or
// new text could pass for an old prefix. The exception is the wrapping of a text in a block, which
// clients add only while that text has their cache marker.
type prefixParser struct {
	parser
	members  []member
	hash     hash.Hash
	hashed   int // the bytes since the last step
	prefixes []Prefix

	// The provider's rules: where prefixes end besides marked blocks, and their usual lifetime.
	atBlocks, atMessages, anywhere bool
	lifetime                       time.Duration
	skipsMetadata                  bool // other providers cache it like any text

	marked time.Duration // the lifetime of the current block's marker, or 0
	// toolType is tool_use or tool_result if the current block has that type. lastToolType is that of
	// the block before it.
	toolType, lastToolType string
}

// member is a member of the body's top-level object.
type member struct {
	name []byte
	span // of its value
}

// level is the position of a JSON value in a prompt.
type level uint8

const (
	inBlock    level = iota // or in a setting
	atMessages              // a list of messages, or one text
	atMessage
	atBlocks // a list of blocks, or one text
	atBlock
	atNested // the content of a tool's result, whose markers count for that result
)

func (a *Request) newPrefixParser(scope, body []byte) *prefixParser {
	p := &prefixParser{parser: parser{text: body}, hash: sha256.New(), skipsMetadata: a.API == Messages}
	p.hash.Write(scope)
	p.space()
	for more := p.next() == '{' && p.open('}'); more && len(p.members) < prefixesMax; more = p.comma('}') {
		name, _ := p.key()
		from := p.at
		p.ignore(name)
		p.members = append(p.members, member{name, span{from, p.at}})
	}
	return p
}

// valueOf returns the JSON of a top-level member, or nil.
func (p *prefixParser) valueOf(name string) []byte {
	for _, m := range p.members {
		if string(m.name) == name {
			return p.text[m.from:m.to]
		}
	}
	return nil
}

// addMembers hashes those of the named top-level members that the body has, in the order of the names.
func (p *prefixParser) addMembers(at level, names ...string) {
	for _, name := range names {
		for _, m := range p.members {
			if string(m.name) == name {
				p.at = m.from
				p.addText(m.name, 0)
				p.add(m.name, at)
			}
		}
	}
}

func (p *prefixParser) addFlag(set bool) {
	if set {
		p.addText([]byte{0}, 0) // no JSON has this byte
	}
}

// ignore consumes a value, and does not count its weight.
func (p *prefixParser) ignore(key []byte) {
	weight := p.weight
	p.value(key, 1)
	p.weight = weight
}

// add consumes a value that is a part of the prompt. Read has limited its depth.
func (p *prefixParser) add(key []byte, at level) {
	switch p.next() {
	case '[':
		if at == atMessages || at == atBlocks {
			at++
		}
		for more := p.open(']'); more; more = p.comma(']') {
			p.add(key, at)
		}
		return
	case '{':
		for more := p.open('}'); more; more = p.comma('}') {
			p.addMember(at)
		}
	case '"':
		text, weight := p.quoted()
		if tokens, is := Opaque(key, text, weight); is {
			weight = tokens * LettersPerToken
		}
		if !p.skipsMetadata || !isMetadata(text) {
			p.addText(text, weight)
		}
	default:
		from, before := p.at, p.weight
		p.value(key, 1)
		weight := p.weight - before
		p.weight = before
		p.addText(p.text[from:p.at], weight)
	}
	switch at {
	case atBlocks, atBlock:
		p.end(p.atBlocks)
	case atMessages, atMessage:
		p.end(p.atMessages)
	case inBlock, atNested:
	}
}

func (p *prefixParser) addMember(at level) {
	name, weight := p.key()
	startsWith := func(text string) bool { return bytes.HasPrefix(p.text[p.at:], []byte(text)) }
	switch {
	case isCacheMarker(name):
		from := p.at
		p.ignore(name)
		if at != inBlock { // otherwise it is data, such as a tool's argument
			p.marked = max(p.marked, p.lifetimeOf(p.text[from:p.at]))
		}
	case string(name) == "type" && startsWith(`"text"`):
		p.weight += weight
		p.value(name, 1)
	case string(name) == "text":
		p.weight += weight
		p.add(name, inBlock)
	default:
		for _, kind := range [...]string{`"tool_use"`, `"tool_result"`} {
			if string(name) == "type" && startsWith(kind) {
				p.toolType = kind
			}
		}
		p.addText(name, weight)
		p.add(name, at.ofMember(name))
	}
}

// ofMember returns the level of a member's value.
func (at level) ofMember(name []byte) level {
	switch name := string(name); {
	case at == atMessage && holdsBlocks(name):
		return atBlocks
	case at == atBlock && name == "content":
		return atNested
	}
	return inBlock
}

// holdsBlocks reports whether a message's member with this name is a list of blocks, or one text.
func holdsBlocks(name string) bool { return name == "content" || name == "output" || name == "tools" }

// addText hashes a text, over which its weight is spread evenly.
func (p *prefixParser) addText(text []byte, weight int64) {
	for done := 0; done < len(text); {
		n := min(len(text)-done, prefixStep-p.hashed)
		p.hash.Write(text[done : done+n])
		done += n
		p.hashed = (p.hashed + n) % prefixStep
		if p.hashed == 0 && p.anywhere {
			p.record(Prefix{Tokens: (p.weight + weight*int64(done)/int64(len(text))) / LettersPerToken, Lifetime: p.lifetime, Anywhere: true})
		}
	}
	p.weight += weight
}

// end records the prefix up to the block or message that has just ended, if it is marked or if the
// provider looks there.
func (p *prefixParser) end(looks bool) {
	if !looks && p.marked == 0 {
		return
	}
	// A run of tool calls, or of their results, is one position in Anthropic's lookback.
	if last := len(p.prefixes) - 1; last >= 0 && p.prefixes[last].Lifetime == 0 && p.toolType != "" && p.toolType == p.lastToolType {
		p.prefixes = p.prefixes[:last]
	}
	p.record(Prefix{Tokens: p.weight / LettersPerToken, Lifetime: p.marked})
	p.marked, p.toolType, p.lastToolType = 0, "", p.toolType
}

// record adds the prefix that has been hashed so far.
func (p *prefixParser) record(prefix Prefix) {
	if prefix.Tokens >= cachedMin && len(p.prefixes) < prefixesMax {
		var sum [sha256.Size]byte
		prefix.Hash = [16]byte(p.hash.Sum(sum[:0]))
		p.prefixes = append(p.prefixes, prefix)
	}
}

func (p *prefixParser) markLast(lifetime time.Duration) {
	if last := len(p.prefixes) - 1; last >= 0 {
		p.prefixes[last].Lifetime = max(p.prefixes[last].Lifetime, lifetime)
	}
}
