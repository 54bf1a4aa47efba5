package source

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/subak-io/subak/internal/ratelimit/tree"
)

// The field numbers in this file are those of envoy/service/discovery/v3/discovery.proto and
// ratelimit/config/ratelimit/v3/rls_conf.proto. xds.go says why the generated types are not used.
const typeURL = "type.googleapis.com/ratelimit.config.ratelimit.v3.RateLimitConfig"

// codec writes a request and reads a response.
type codec struct{}

func (codec) Name() string { return "proto" }

func (codec) Marshal(v any) (mem.BufferSlice, error) {
	b, err := v.(*request).encode()
	return mem.BufferSlice{mem.SliceBuffer(b)}, err
}

func (codec) Unmarshal(data mem.BufferSlice, v any) error {
	return v.(*response).decode(data.Materialize())
}

// request is a DiscoveryRequest for all resources.
type request struct {
	node           string
	metadata       map[string]string
	version, nonce string
	rejection      error
}

func (r *request) encode() ([]byte, error) {
	values := map[string]*structpb.Value{}
	for key, value := range r.metadata {
		values[key] = structpb.NewStringValue(value)
	}
	metadata, err := proto.Marshal(&structpb.Struct{Fields: values})
	if err != nil {
		return nil, fmt.Errorf("the node's metadata: %w", err)
	}
	b := put(nil, 1, r.version)
	b = put(b, 2, put(put(put(nil, 1, r.node), 3, metadata), 6, "subak"))
	b = put(put(b, 4, typeURL), 5, r.nonce)
	if r.rejection != nil {
		code := protowire.AppendVarint(protowire.AppendTag(nil, 1, protowire.VarintType), uint64(codes.InvalidArgument))
		b = put(b, 6, put(code, 2, strings.ToValidUTF8(r.rejection.Error(), "?")))
	}
	return b, nil
}

func put[T string | []byte](b []byte, number protowire.Number, value T) []byte {
	return protowire.AppendBytes(protowire.AppendTag(b, number, protowire.BytesType), []byte(value))
}

// response is a DiscoveryResponse. Each resource is an encoded Any.
type response struct {
	version, nonce string
	resources      [][]byte
}

func (r *response) decode(b []byte) error {
	err := fields(b, func(f field) error {
		switch f.number {
		case 1:
			r.version = string(f.bytes)
		case 2:
			if len(r.resources) == tree.MaxDescriptors {
				return fmt.Errorf("more than %d resources", tree.MaxDescriptors)
			}
			r.resources = append(r.resources, f.bytes)
		case 5:
			r.nonce = string(f.bytes)
		}
		return nil
	})
	slices.SortFunc(r.resources, bytes.Compare) // servers send resources in arbitrary order
	return err
}

func (r *response) sum() [sha256.Size]byte {
	h := sha256.New()
	for _, resource := range r.resources {
		h.Write(protowire.AppendVarint(nil, uint64(len(resource))))
		h.Write(resource)
	}
	return [sha256.Size]byte(h.Sum(nil))
}

// files decodes the resources and sorts them by name, so that all nodes merge them in the same
// order.
func (r *response) files() ([]tree.File, error) {
	var d decoder
	files := make([]tree.File, len(r.resources))
	for i, resource := range r.resources {
		err := d.resource(resource, &files[i])
		files[i].Name = fmt.Sprintf("xDS resource %.200q", files[i].Name)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", files[i].Name, err)
		}
	}
	slices.SortStableFunc(files, func(a, b tree.File) int { return cmp.Compare(a.Name, b.Name) })
	return files, nil
}

// decoder decodes xDS resources. It counts the descriptors and limits their number, because two
// bytes of input suffice to allocate a descriptor, so a small message could otherwise use much
// memory.
type decoder struct{ descriptors int }

func (d *decoder) resource(b []byte, to *tree.File) error {
	var kind, value []byte
	err := fields(b, func(f field) error {
		switch f.number {
		case 1:
			kind = f.bytes
		case 2:
			value = f.bytes
		}
		return nil
	})
	if err != nil {
		return err
	}
	if string(kind) != typeURL {
		return fmt.Errorf("its type is %.200q; want %s", kind, typeURL)
	}
	return fields(value, func(f field) error {
		switch f.number {
		case 1:
			to.Name = string(f.bytes)
		case 2:
			to.Domain = string(f.bytes)
		case 3:
			return d.descriptor(f.bytes, &to.Descriptors, 1)
		}
		return nil
	})
}

func (d *decoder) descriptor(b []byte, list *[]tree.Descriptor, depth int) error {
	if d.descriptors++; d.descriptors > tree.MaxDescriptors {
		return fmt.Errorf("the snapshot has more than %d descriptors", tree.MaxDescriptors)
	}
	if depth > tree.MaxDepth {
		return fmt.Errorf("descriptors are nested more than %d deep", tree.MaxDepth)
	}
	*list = append(*list, tree.Descriptor{})
	to := &(*list)[len(*list)-1]
	return fields(b, func(f field) error {
		switch f.number {
		case 1:
			to.Key = string(f.bytes)
		case 2:
			to.Value = string(f.bytes)
		case 3:
			to.RateLimit = &tree.RateLimit{}
			return policy(f.bytes, to.RateLimit)
		case 4:
			return d.descriptor(f.bytes, &to.Descriptors, depth+1)
		case 5:
			to.Shadow = f.varint != 0
		case 6:
			to.DetailedMetric = f.varint != 0
		case 7:
			to.Quota = f.varint != 0
		case 8:
			var metadata structpb.Struct
			if err := proto.Unmarshal(f.bytes, &metadata); err != nil {
				return fmt.Errorf("metadata: %w", err)
			}
			to.Metadata = metadata.AsMap()
		}
		return nil
	})
}

func policy(b []byte, to *tree.RateLimit) error {
	return fields(b, func(f field) error {
		switch f.number {
		case 1:
			if unit := tree.Unit(min(f.varint, 255)); unit.Seconds() > 0 {
				to.Unit = unit.String()
			} else if unit != 0 {
				to.Unit = fmt.Sprint(f.varint) // an unknown unit; keep its number for the error message
			}
		case 2:
			to.Requests = uint32(f.varint)
		case 3:
			to.Unlimited = f.varint != 0
		case 4:
			to.Name = string(f.bytes)
		case 5:
			to.Replaces = append(to.Replaces, "")
			return fields(f.bytes, func(f field) error {
				if f.number == 1 {
					to.Replaces[len(to.Replaces)-1] = string(f.bytes)
				}
				return nil
			})
		}
		return nil
	})
}

// field is a protobuf field with a length-delimited or varint value. These messages use no other
// wire type.
type field struct {
	number protowire.Number
	bytes  []byte
	varint uint64
}

// fields visits the fields of a message until the first error.
func fields(b []byte, visit func(field) error) error {
	for len(b) > 0 {
		number, kind, n := protowire.ConsumeTag(b)
		if n < 0 {
			return protowire.ParseError(n)
		}
		b = b[n:]
		f := field{number: number}
		switch kind {
		case protowire.BytesType:
			f.bytes, n = protowire.ConsumeBytes(b)
		case protowire.VarintType:
			f.varint, n = protowire.ConsumeVarint(b)
		default:
			n = protowire.ConsumeFieldValue(number, kind, b)
		}
		if n < 0 {
			return protowire.ParseError(n)
		}
		if err := visit(f); err != nil {
			return err
		}
		b = b[n:]
	}
	return nil
}
