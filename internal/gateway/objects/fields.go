package objects

import (
	"bytes"
	"net/url"
	"strings"
)

// A field's meaning depends only on its name and on the names around it, never on a sibling such as
// "type". So every copy of a duplicate key is checked, whichever the provider uses.

// role says what the strings in a field are.
type role uint8

const (
	plain    role = iota
	toolType      // the type of a tool; the provider's own tools may create a container
	storeFlag
	optional // may be a tagged ID; any other value gives no access to an object
	required // the ID of an object
	link     // a URL, which may lead to the account's storage
	fileLink // like link, but anything other than a public URL is an ID
	batchURL // the route of a request in a batch
)

type field struct {
	role role
	kind kind
}

// scope says what a JSON object is. The elements of an array have the array's scope and field.
type scope uint8

const (
	inOther scope = iota
	inRequest
	inQuery
	inBatchLine
	inItem      // an item of a response's input or of a conversation
	inReference // stands for the object in its "id"
	inContent   // a block of a message
	inTool
	inToolResult
	inVariables // the client chooses the keys, and the values may be files
	inUserData  // the provider resolves no IDs here, at any depth
)

// fold appends a name in lower case and without separators, because some servers ignore case, and
// Google accepts both file_uri and fileUri.
func fold(to, name []byte) []byte {
	for _, c := range name {
		if c >= 0x80 { // the Kelvin sign and the long s fold to ASCII
			name = bytes.ToLower(bytes.ToUpper(name))
			break
		}
	}
	for _, c := range name {
		if c == 0 { // where a parser in C would end the name
			break
		}
		if 'A' <= c && c <= 'Z' {
			c += 'a' - 'A'
		}
		if c != '_' && c != '-' && c > ' ' {
			to = append(to, c)
		}
	}
	return to
}

// fieldOfName is fieldOf for a name in a query or a form, such as video[id].
func (c *Call) fieldOfName(in scope, name string) (f field, _ scope) {
	for part := range strings.FieldsFuncSeq(name, func(r rune) bool { return r == '[' || r == ']' || r == '.' }) {
		if strings.Trim(part, "0123456789") != "" || in == inVariables {
			f, in = c.fieldOf(in, fold(nil, []byte(part)))
		}
	}
	return f, in
}

// fieldOf returns the meaning of the strings, and of the objects, under a folded key.
func (c *Call) fieldOf(in scope, key []byte) (field, scope) {
	is := func(name string) bool { return string(key) == name }
	switch {
	case in == inUserData, in == inContent && is("input"), in == inTool && is("annotations"),
		in == inToolResult && (is("response") || is("outputs") || is("data")):
		return field{}, inUserData
	case in == inVariables:
		return field{}, inOther
	case in == inTool && is("type"):
		return field{role: toolType}, inOther
	case in == inReference && is("id"):
		return field{required, kindOther}, inOther
	case in == inItem && (is("id") || is("approvalrequestid")):
		return field{required, kindItem}, inOther
	case in == inBatchLine && is("url"):
		return field{role: batchURL}, inOther
	case in == inBatchLine && (is("body") || is("params")):
		return field{}, inRequest
	case in == inQuery && (is("after") || is("before") || is("afterid") || is("beforeid")):
		if c.route.action == manage {
			return field{required, kindItem}, inOther
		}
		return field{optional, kindOther}, inOther
	case in == inQuery && is("callid"): // joins a realtime call in progress
		return field{required, kindOther}, inOther
	case c.route.action == session && is("responseid"): // valid only within the session
		return field{}, inOther
	case (in == inRequest || in == inQuery) && c.Known():
		return c.topField(key)
	}
	return anyField(key)
}

// topField is fieldOf for the top level of a request. It also notes what the request asks to store.
func (c *Call) topField(key []byte) (field, scope) {
	switch string(key) {
	case "input", "items":
		if c.route.action != interact {
			return field{}, inItem
		}
	case "requests":
		return field{}, inBatchLine
	case "store":
		return field{role: storeFlag}, inOther
	case "audio", "container", "thread", "diagnostics":
		c.stores = true
	case "video", "environment":
		return field{required, kindOther}, inReference
	case "id", "requestid": // some servers let the client choose the ID of the new object
		if c.route.action != infer && c.route.action != chat {
			return field{required, kindOther}, inOther
		}
		c.choosesID = true
	case "name":
		if c.route.kind == kindCache {
			return field{required, kindCache}, inOther
		}
	}
	return anyField(key)
}

// anyField is fieldOf for the keys that mean the same at any depth.
func anyField(key []byte) (field, scope) {
	switch string(key) {
	case "role", "type", "text", "customid", "userid", "callid", "toolcallid", "tooluseid", "videoid", "streamid", "continuationid":
		return field{}, inOther
	case "metadata", "requestmetadata", "labels", "attributes", "filters", "headers", "env", "configs", "error", "documents",
		"arguments", "args", "parsed", "parsedarguments", "parsedoutput", "json", "inputexamples", "chattemplatekwargs",
		"parameters", "parameterdefinitions", "schema", "inputschema", "outputschema", "jsonschema", "parametersjsonschema",
		"responseschema", "responsejsonschema", "responseformat", "format", "guidedjson", "structuredoutputs", "properties":
		return field{}, inUserData
	case "content", "tooluse":
		return field{}, inContent
	case "tools":
		return field{}, inTool
	case "functionresponse", "functionresponses", "toolresults", "document":
		return field{}, inToolResult
	case "variables":
		return field{}, inVariables
	case "prompt", "audio", "voice", "characters":
		return field{}, inReference
	case "conversation", "container":
		return field{required, kindOther}, inReference
	case "model", "models":
		return field{required, kindModel}, inOther
	case "inputfileid":
		return field{required, kindBatchInput}, inOther
	case "trainingfile", "validationfile":
		return field{required, kindFile}, inOther
	case "cachedcontent":
		return field{required, kindCache}, inOther
	case "previousmessageid", "partids", "tunnelid", "inputblob", "filesearchstorenames", "ragcorpus", "ragcorpora", "datastore":
		return field{required, kindOther}, inOther
	case "fileuri", "gcsuri":
		return field{fileLink, kindFile}, inOther
	case "uri", "url", "imageurl", "fileurl":
		return field{link, kindFile}, inOther
	case "version", "defaultversion":
		return field{optional, kindOther}, inOther
	}
	return fieldBySuffix(key), inOther
}

// fieldBySuffix also covers fields that providers may add, such as mask_file_id.
func fieldBySuffix(key []byte) field {
	noun, isID := bytes.CutSuffix(bytes.TrimSuffix(key, []byte("s")), []byte("id"))
	ends := func(word string) bool { return bytes.HasSuffix(noun, []byte(word)) }
	switch {
	case !isID:
		return field{}
	case ends("file") && !ends("profile"):
		return field{required, kindFile}
	case ends("skill"):
		return field{required, kindSkill}
	case ends("response"), ends("interaction"), ends("vectorstore"), ends("container"), ends("conversation"), ends("batch"), ends("upload"), ends("video"), ends("library"):
		return field{required, kindOther}
	}
	return field{optional, kindOther}
}

// namesObject reports whether a value of the field refers to something in the provider's account.
func (f field) namesObject(value string) bool {
	switch f.role {
	case optional:
		return strings.HasSuffix(value, tagMark)
	case required:
		return !isPublic(f.kind, value)
	case link, fileLink:
		return isPrivateLink(value, f.role == fileLink)
	}
	return false
}

// isPublic reports whether a value in the place of an ID is a keyword, or a name that every account has.
func isPublic(kind kind, value string) bool {
	switch kind {
	case kindModel:
		name := strings.ToLower(strings.TrimSpace(value))
		return !strings.HasPrefix(lastSegment(name), "ft:") && !strings.HasPrefix(name, "ft:") && !strings.Contains(name, ":ft-") &&
			!strings.Contains(name, ".ft-") && !strings.Contains(name, "tunedmodels/")
	case kindSkill: // such as pptx
		return !strings.HasPrefix(value, "skill") && strings.Trim(value, "abcdefghijklmnopqrstuvwxyz-") == ""
	case kindItem: // the output of a local shell has the ID of its call
		return value == "" || strings.HasPrefix(value, "call_")
	}
	return value == "" || value == "auto" || value == "none" || value == "remote"
}

const geminiHost = "generativelanguage.googleapis.com"

// isPrivateLink reports whether the provider would read a URL with the account's permissions.
// otherwise is the result for text that is not clearly one or the other.
func isPrivateLink(value string, otherwise bool) bool {
	scheme, _, _ := strings.Cut(strings.TrimSpace(value), ":")
	switch strings.ToLower(scheme) {
	case "data":
		return false
	case "gs", "s3":
		return true
	case "http", "https":
		if u, err := url.Parse(value); err == nil {
			return strings.Contains(strings.ToLower(u.Host+u.Path), geminiHost) || otherwise && strings.Contains(u.Path, "/v1beta/files/")
		}
	}
	return otherwise || strings.HasPrefix(value, "files/") || strings.Contains(strings.ToLower(value), geminiHost)
}
