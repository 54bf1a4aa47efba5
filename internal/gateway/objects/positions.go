package objects

import (
	"maps"
	"strings"
)

// position is a place in a response's JSON. The elements of an array have the array's position.
type position struct {
	holds   holds
	kind    kind
	members members
}

type members map[string]*position

// holds says what a string at a position is.
type holds uint8

const (
	nothing    holds = iota
	anID             // of an object of the position's kind
	subjectID        // of an object of the route's kind
	repeatedID       // gets its tag back if the request had it, but never a new one
	resultsURL
)

// layouts has the positions of IDs in each sort of response.
type layouts struct{ chat, response, items, stored, results, cache *position }

// Before adding a position, make sure that neither a client nor a model can choose its value, except
// through a required field (fields.go).
var layoutOf = func() layouts {
	id := func(kind kind) *position { return &position{holds: anID, kind: kind} }
	object := func(sets ...members) *position {
		p := &position{members: members{}}
		for _, set := range sets {
			maps.Copy(p.members, set)
		}
		return p
	}
	other := id(kindOther)
	file := id(kindFile)
	subject := &position{holds: subjectID}
	repeated := &position{holds: repeatedID}
	withID, withFile := object(members{"id": other}), object(members{"file_id": file})
	skills := object(members{"skill_id": id(kindSkill)})
	container := &position{holds: anID, members: members{"id": other, "file_ids": file, "skills": skills}}

	// Chat completions, Anthropic's messages, and their events. Code execution puts files two levels
	// below a block. The citations in a tool's result may come from a client's own MCP server.
	result := object(members{"content": withFile, "citations": object(members{"file_id": repeated})})
	block := object(members{"file_id": file, "citations": withFile, "content": result})
	withAudio := object(members{"audio": withID})
	message := members{"id": other, "model": repeated, "container": container, "content": block, "incomplete_content": block}
	completion := members{"choices": object(members{"message": withAudio, "delta": withAudio})}
	chat := object(message, completion, members{
		"message": object(message), "content_block": block, "delta": object(members{"container": container, "citation": withFile}),
	})

	// The Responses API.
	annotation := object(members{"file_id": file, "container_id": other})
	part := object(members{"file_id": file, "annotations": annotation})
	environment := object(members{"container_id": other, "file_ids": file, "skills": skills})
	tools := object(members{"vector_store_ids": other, "container": container, "environment": environment, "input_image_mask": withFile})
	item := members{
		"id": id(kindItem), "approval_request_id": id(kindItem), "container_id": other, "file_id": file,
		"content": part, "output": part, "results": withFile, "environment": environment, "tools": tools,
	}
	response := members{
		"id": other, "previous_response_id": other, "model": repeated, "conversation": withID, "output": object(item), "tools": tools,
		"input_transformations": object(members{"id": repeated}), "prompt_cache_options": object(members{"comparison_response_id": other}),
	}
	interaction := members{
		"id": other, "previous_interaction_id": other, "cached_content": id(kindCache), "environment_id": other,
		"environment": {holds: anID, members: members{"environment_id": other}},
	}
	event := members{
		"response": object(response), "response_id": other, "item": object(item), "item_id": id(kindItem),
		"part": part, "annotation": annotation, "interaction": object(interaction), "interaction_id": other,
	}

	stored := members{
		"id": subject, "file_id": file, "container_id": repeated, "file": object(members{"id": file}), "upload_id": repeated, "vector_store_id": repeated, "skill_id": repeated,
		"input_file_id": id(kindBatchInput), "output_file_id": id(kindBatchOutput), "error_file_id": id(kindBatchOutput),
		"results_url": {holds: resultsURL}, "remixed_from_video_id": id(kindVideo), "latest_version_id": other,
		"training_file": file, "validation_file": file, "result_files": file, "fine_tuning_job_id": repeated,
		"fine_tuned_model": id(kindModel), "fine_tuned_model_checkpoint": id(kindModel),
	}
	oneOrList := func(of ...members) *position {
		return object(append(of, members{"data": object(of...), "first_id": subject, "last_id": subject})...)
	}

	results := object(members{
		"response": object(members{"body": object(response, completion)}), "result": object(members{"message": object(message)}),
	})
	cache := members{"name": id(kindCache)}
	return layouts{
		chat: chat, response: object(response, interaction, event), items: oneOrList(item), stored: oneOrList(stored, completion),
		results: results, cache: object(cache, members{"cachedContents": object(cache)}),
	}
}()

// positions returns where the response has IDs, or nil if it has none. A chat response gets tags
// only if its request names an object or may store one, so plain chat calls pass unchanged.
func (c *Call) positions() *position {
	switch c.route.action {
	case chat:
		if (c.stores || len(c.refs) > 0) && !c.choosesID {
			return layoutOf.chat
		}
	case respond, interact, manage, upload, listAll:
		switch c.route.kind {
		case kindResponse:
			return layoutOf.response
		case kindItem:
			return layoutOf.items
		case kindCache:
			return layoutOf.cache
		}
		return layoutOf.stored
	case results:
		return layoutOf.results
	case download:
		if c.route.kind == kindFile && len(c.refs) > 0 && c.isBatchOutput(&c.refs[0]) {
			return layoutOf.results
		}
	}
	return nil
}

// isBatchOutput reports whether a file's tag says that the provider wrote it. With isolation, the tag
// must also prove that the file is the team's, because the IDs in the file get the team's tags.
func (c *Call) isBatchOutput(file *ref) bool {
	return file.flags&providerOutput != 0 && (file.own || !c.Isolate)
}

// HasLinks reports whether the response may have a URL that leads to the provider. It is replaced if
// Origin is set.
func (c *Call) HasLinks() bool { return strings.Contains(c.path, batchesPath) }

const batchesPath = "/messages/batches"
