package httpapi

import (
	"net/http"
	"strconv"

	"github.com/kith-go/kith/internal/api/httpwire"
)

// givesWay returns the number of leaders in a request about a member that gives way in a drain, and
// 0 for other requests.
func givesWay(r *http.Request, p *parameters) int {
	text := r.Header.Get(httpwire.GiveWayHeader)
	if text == "" {
		return 0
	}

	leaders, err := strconv.ParseInt(text, 10, 32)
	if err != nil || leaders < 1 {
		p.fail("%s must be the number of leaders, at least 1", httpwire.GiveWayHeader)
		return 0
	}
	return int(leaders)
}
