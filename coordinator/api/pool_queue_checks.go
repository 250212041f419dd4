// SPDX-License-Identifier: Apache-2.0

package api

import (
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/coordinator/internal/jobspec"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/internal/job/tags"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// maxSettingAwsJSON bounds the aws_json of a pool or queue, in bytes.
const maxSettingAwsJSON = 64 << 10

// checkSettingName validates the name of a pool or queue.
func checkSettingName(field, name string) error {
	if !jobspec.NameRE.MatchString(name) {
		return request.Invalid("%s %q: 1 to 128 letters, digits, '-', '_' and '.', beginning with a letter or digit", field, request.Clip(name))
	}
	return nil
}

// checkPutMode refuses to store a pool or queue that exists, or does not, against the caller's expectation.
func checkPutMode(mode volleyv1.PutMode, kind, name string, exists bool) error {
	switch {
	case volleyv1.PutMode_name[int32(mode)] == "":
		return request.Invalid("mode %d is not known", mode)
	case mode == volleyv1.PutMode_PUT_MODE_CREATE && exists:
		return status.Errorf(codes.AlreadyExists, "%s %s exists already", kind, name)
	case mode == volleyv1.PutMode_PUT_MODE_UPDATE && !exists:
		return status.Errorf(codes.NotFound, "%s %s does not exist", kind, name)
	}
	return nil
}

// checkedTags validates the tags and aws_json of a pool or queue, and returns a sorted copy of the tags.
func checkedTags(kind string, list []*volleyv1.Tag, awsJSON string) ([]*volleyv1.Tag, error) {
	if n := len(awsJSON); n > maxSettingAwsJSON {
		return nil, request.Invalid("%s.aws_json has %d bytes, at most %d are allowed", kind, n, maxSettingAwsJSON)
	}
	if err := tags.Check(list); err != nil {
		return nil, request.Invalid("%s.%v", kind, err)
	}
	return tags.Sorted(list), nil
}
