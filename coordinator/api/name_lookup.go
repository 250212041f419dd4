// SPDX-License-Identifier: Apache-2.0

package api

import (
	"math"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// nameLookupOrder is the order of the cursors of findMeantFirst. In place of a time they have the job that
// came first, so that a newer one of the name neither repeats nor hides another.
const nameLookupOrder = "name"

// isNameLookup reports whether a request is the one by which released clients resolve a name, or goes on from
// it. They take the first job, and would cancel or read that of a colleague if it were the newest.
func isNameLookup(req *volleyv1.ListJobsRequest) bool {
	name, token := req.GetName(), req.GetPageToken()
	if name == "" || strings.HasSuffix(name, "*") || !proto.Equal(req, &volleyv1.ListJobsRequest{Name: name, PageSize: req.GetPageSize(), PageToken: token}) {
		return false
	}
	if token == "" {
		return req.GetPageSize() == 1
	}
	_, err := parseToken(token, nameLookupOrder)
	return err == nil
}

// findMeantFirst returns at most limit jobs of a name after the cursor, which is nil for the first page: the one
// that the name means to the caller, then the others, newest first.
func findMeantFirst(st *state.State, who request.Caller, name string, after *cursor, limit int) (found []cursor) {
	var meant uint64
	below := uint64(math.MaxUint64)
	if after == nil {
		if meant = who.JobNamed(st, name); meant == 0 {
			return nil
		}
		found = append(found, cursor{nameLookupOrder, int64(meant), meant})
	} else if meant = uint64(after.at); after.id != meant {
		below = after.id
	}
	for id := range idsBeyond(st.JobsNamed(name), below, false) {
		if len(found) == limit {
			break
		}
		if id != meant {
			found = append(found, cursor{nameLookupOrder, int64(meant), id})
		}
	}
	return found
}
