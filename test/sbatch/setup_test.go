// SPDX-License-Identifier: Apache-2.0

//test:system
//test:norace

package sbatch

import _ "github.com/volley-batch/volley/internal/testing/envtest"
