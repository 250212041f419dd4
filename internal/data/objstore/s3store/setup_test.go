// SPDX-License-Identifier: Apache-2.0

package s3store

import _ "github.com/volley-batch/volley/internal/testing/envtest"
