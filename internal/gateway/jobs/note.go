package jobs

import "encoding/binary"

// noteFormat is the first byte of an encoded note.
const noteFormat = 1

// Note is what the node that starts a job tells the node that settles it.
type Note struct {
	Started int64 // in Unix seconds
	// Team and Tenant are names as on the bill. At most one is set.
	Team, Tenant string
	Model        string // as requested; empty for a batch
	Estimates    []Estimate
}

// Estimate is what a job has been charged in the key limits of one unit.
type Estimate struct {
	Weights
	Charges string // opaque
}

// Weights says how often input and output tokens count in a unit. The zero value stands for money.
type Weights struct{ Input, Output uint8 }

// Encode returns the note in a compact form.
func (n *Note) Encode() []byte {
	out := binary.AppendVarint([]byte{noteFormat}, n.Started)
	texts := []string{n.Team, n.Tenant, n.Model}
	for _, e := range n.Estimates {
		texts = append(texts, string([]byte{e.Input, e.Output})+e.Charges)
	}
	for _, text := range texts {
		out = append(binary.AppendUvarint(out, uint64(len(text))), text...)
	}
	return out
}

// DecodeNote returns nil if data is not an encoded note.
func DecodeNote(data []byte) *Note {
	if len(data) == 0 || data[0] != noteFormat {
		return nil
	}
	started, size := binary.Varint(data[1:])
	if size <= 0 {
		return nil
	}
	var texts []string
	for data = data[1+size:]; len(data) > 0; {
		length, size := binary.Uvarint(data)
		if size <= 0 || length > uint64(len(data)-size) {
			return nil
		}
		texts, data = append(texts, string(data[size:][:length])), data[size:][length:]
	}
	if len(texts) < 3 {
		return nil
	}
	n := &Note{Started: started, Team: texts[0], Tenant: texts[1], Model: texts[2]}
	for _, text := range texts[3:] {
		if len(text) < 2 {
			return nil
		}
		n.Estimates = append(n.Estimates, Estimate{Weights{text[0], text[1]}, text[2:]})
	}
	return n
}
