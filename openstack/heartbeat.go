package openstack

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
)

// maxHeartbeatReply limits the reply to a manifest, which may name each segment in an error.
const maxHeartbeatReply = 4 << 20

var errNoResult = errors.New("the reply ended before its result")

// awaitResult reads the reply to a request with heartbeat=on, and returns it with the status of the
// result. Swift answers such a request with 202 at once, sends spaces while it works so that
// gateways do not time out, and ends with the result in JSON. Replies of services that ignore the
// parameter keep their status.
func awaitResult(resp *http.Response) (*http.Response, error) {
	if resp.StatusCode != http.StatusAccepted {
		return resp, nil
	}

	body, err := io.ReadAll(io.LimitReader(resp.Body, maxHeartbeatReply))
	resp.Body.Close()
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errNoResult, err)
	}
	resp.Body = io.NopCloser(bytes.NewReader(body))

	var result struct {
		Status string `json:"Response Status"` // for example "201 Created"
	}
	if json.Unmarshal(body, &result) != nil && !bytes.HasPrefix(body, []byte(" ")) {
		return resp, nil
	}

	code, _, _ := strings.Cut(result.Status, " ")
	if resp.StatusCode, err = strconv.Atoi(code); err != nil {
		return nil, errNoResult
	}
	resp.Status = result.Status
	return resp, nil
}
