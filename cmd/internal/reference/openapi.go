package main

import (
	"fmt"
	"maps"
	"reflect"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/admin/web"
	"github.com/subak-io/subak/internal/model/api"
)

const aboutAPI = `The admin listener of a Subak node. Rates are per second. New versions add routes and fields, so
a client must ignore fields that it does not know. The token is needed if the node has one.
The operations with the tag "limit" are served at limit_api.listen instead, with a token of their own.`

// apiSchema writes the OpenAPI description, in version 3.0, which most generators of clients read.
type apiSchema struct {
	comments
	schemas object
	errs    []error
}

func openAPI(dir string) *page {
	operations, err := web.Operations()
	s, paths := &apiSchema{readComments(dir), object{}, []error{err}}, object{}
	for _, op := range operations {
		paths[op.Path] = object{strings.ToLower(op.Method): s.operation(op)}
	}
	s.addLimitAPI(paths)
	return jsonPage(object{
		"openapi":  "3.0.3",
		"info":     object{"title": "Subak admin API", "version": "1", "description": aboutAPI},
		"servers":  []any{object{"url": "http://" + web.DefaultListen}},
		"security": []any{object{"token": []any{}}, object{}},
		"paths":    paths,
		"components": object{
			"schemas":         s.schemas,
			"securitySchemes": object{"token": object{"type": "http", "scheme": "bearer"}, "limitToken": object{"type": "http", "scheme": "bearer"}},
		},
	}, s.errs...)
}

func (s *apiSchema) operation(op web.Operation) object {
	asJSON := func(t reflect.Type) object { return object{"application/json": object{"schema": s.value(t)}} }
	content := object{op.Text: object{"schema": object{"type": "string"}}}
	file := object{api.SnapshotMediaType: object{"schema": object{"type": "string", "format": "binary"}}}
	if op.Response != nil {
		content = asJSON(op.Response)
	} else if op.Text == api.SnapshotMediaType {
		content = file
	}
	responses := object{
		"200": object{"description": "Success.", "content": content},
		"default": object{
			"description": "An error: 400 for an invalid request, 401 or 403 if it is not allowed, 404 for an unknown name, 409 for a conflict with the cluster's state.",
			"content":     asJSON(reflect.TypeFor[api.Error]()),
		},
	}
	out := object{"operationId": op.ID, "summary": op.Summary, "responses": responses}
	if op.Open { // a health probe, which needs no token
		out["security"] = []any{}
		responses["503"] = object{"description": "The check has failed.", "content": content}
	}
	if op.Body != nil {
		out["requestBody"] = object{"required": true, "content": asJSON(op.Body)}
	} else if op.File {
		out["requestBody"] = object{"required": true, "content": file}
	}
	var parameters []any
	for _, p := range op.Query {
		schema := object{"type": "string"}
		if p.Number {
			schema["type"] = "integer"
		}
		if p.Choices != nil {
			schema["enum"] = p.Choices
		}
		parameters = append(parameters, object{"name": p.Name, "in": "query", "description": p.About, "required": p.Required, "schema": schema})
	}
	if parameters != nil {
		out["parameters"] = parameters
	}
	return out
}

// value returns the OpenAPI schema of t's JSON encoding.
func (s *apiSchema) value(t reflect.Type) object {
	switch kind, zero := t.Kind(), reflect.Zero(t); {
	case t == reflect.TypeFor[time.Time]():
		return object{"type": "string", "format": "date-time"}
	case kind == reflect.Pointer:
		return s.value(t.Elem())
	case kind == reflect.Slice, kind == reflect.Array:
		return object{"type": "array", "items": s.value(t.Elem())}
	case kind == reflect.Map:
		return object{"type": "object", "additionalProperties": s.value(t.Elem())}
	case kind == reflect.String:
		return object{"type": "string"}
	case kind == reflect.Bool:
		return object{"type": "boolean"}
	case zero.CanInt(), zero.CanUint():
		return object{"type": "integer", "format": "int64"}
	case zero.CanFloat():
		return object{"type": "number", "format": "double"}
	case kind != reflect.Struct || t.Name() == "":
		s.errs = append(s.errs, fmt.Errorf("the type %v has no form in OpenAPI", t))
		return object{}
	}
	if s.schemas[t.Name()] == nil {
		out := object{"type": "object", "properties": object{}}
		if about := strings.Join(strings.Fields(s.comments[t.Name()]), " "); about != "" {
			out["description"] = about
		}
		s.schemas[t.Name()] = out
		s.addFields(out, t)
	}
	return object{"$ref": "#/components/schemas/" + t.Name()}
}

func (s *apiSchema) addFields(to object, t reflect.Type) {
	for field := range t.Fields() {
		name, options, _ := strings.Cut(field.Tag.Get("json"), ",")
		switch {
		case field.Anonymous && name == "":
			s.addFields(to, field.Type)
			continue
		case name == "-" || !field.IsExported():
			continue
		case name == "":
			name = field.Name
		}
		beside := object{}
		if about := s.of(t.Name(), field.Name, name); about != "" {
			beside["description"] = about
		}
		if !strings.Contains(options, "omit") {
			required, _ := to["required"].([]string)
			to["required"] = append(required, name)
			if kind := field.Type.Kind(); kind == reflect.Slice || kind == reflect.Map || kind == reflect.Pointer {
				beside["nullable"] = true
			}
		}
		value := s.value(field.Type)
		if value["$ref"] != nil && len(beside) > 0 { // OpenAPI 3.0 ignores keywords next to $ref
			value = object{"allOf": []any{value}}
		}
		maps.Copy(value, beside)
		properties, _ := to["properties"].(object)
		properties[name] = value
	}
}
