// SPDX-License-Identifier: Apache-2.0

package s3store

import (
	"errors"
	"net/http"

	"github.com/volley-batch/volley/internal/objstore"
)

// kinds are the codes that servers agree on. Where a status says less than a code, the
// code decides: a quota is a 403 in Ceph.
var kinds = map[string]error{
	"NoSuchKey":                       objstore.ErrNotFound,
	"NoSuchBucket":                    objstore.ErrNoBucket,
	"PermanentRedirect":               objstore.ErrNoBucket, // it is in another region
	"PreconditionFailed":              objstore.ErrCondition,
	"AccessDenied":                    objstore.ErrDenied,
	"AuthorizationHeaderMalformed":    objstore.ErrDenied,
	"ExpiredToken":                    objstore.ErrDenied,
	"InvalidToken":                    objstore.ErrDenied,
	"InvalidAccessKeyId":              objstore.ErrDenied,
	"SignatureDoesNotMatch":           objstore.ErrDenied,
	"QuotaExceeded":                   objstore.ErrFull,
	"XMinioStorageFull":               objstore.ErrFull,
	"XMinioAdminBucketQuotaExceeded":  objstore.ErrFull,
	"NotImplemented":                  objstore.ErrUnsupported,
	"MethodNotAllowed":                objstore.ErrUnsupported,
	"RequestTimeTooSkewed":            objstore.ErrDenied,
	"AllAccessDisabled":               objstore.ErrDenied,
	"InvalidSecurity":                 objstore.ErrDenied,
	"AccountProblem":                  objstore.ErrDenied,
	"NotSignedUp":                     objstore.ErrDenied,
	"InsufficientStorage":             objstore.ErrFull,
	"XMinioStorageInsufficientVolume": objstore.ErrFull,
}

// statuses are for answers without a body, and codes that are not known.
var statuses = map[int]error{
	http.StatusUnauthorized:        objstore.ErrDenied,
	http.StatusForbidden:           objstore.ErrDenied,
	http.StatusNotFound:            objstore.ErrNotFound,
	http.StatusMethodNotAllowed:    objstore.ErrUnsupported,
	http.StatusPreconditionFailed:  objstore.ErrCondition,
	http.StatusNotImplemented:      objstore.ErrUnsupported,
	http.StatusInsufficientStorage: objstore.ErrFull,
}

// httpStatus is that of the server's answer, zero when there was none.
func httpStatus(err error) int {
	var answer interface{ HTTPStatusCode() int }
	if errors.As(err, &answer) {
		return answer.HTTPStatusCode()
	}
	return 0
}
