package httpstack

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/gin-gonic/gin"
	"github.com/labstack/echo/v4"
)

// half is half of an upload or a download. It is larger than the buffers of a hop.
var half = strings.Repeat("one,row,1\n", 10_000)

// handle reports the request and the error of fn. Like many handlers, it writes nothing more once
// its context has ended.
func (x *exchange) handle(fn func(http.ResponseWriter, *http.Request) error) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		err := fn(w, r)
		x.report(handler, r.Method, r.Proto, r.URL, r.RemoteAddr == proxiedAddr, kind(err))

		// With HTTP/1, a read that times out also ends the context.
		if err != nil && (r.Context().Err() == nil || kind(err) == "timeout") {
			http.Error(w, kind(err), http.StatusBadRequest)
		}
	})
}

func (x *exchange) create(w http.ResponseWriter, r *http.Request) error {
	if err := x.work(r.Context()); err != nil {
		return err
	}

	w.Header()["Set-Cookie"] = []string{"a=1", "b=2"}
	w.WriteHeader(http.StatusCreated)
	_, err := io.WriteString(w, "made")
	return err
}

func slowReply(x *exchange) http.Handler { return x.handle(x.create) }

func workAfterDeadline(x *exchange) http.Handler {
	return x.handle(func(w http.ResponseWriter, r *http.Request) error {
		const limit = 3 * time.Second
		if err := http.NewResponseController(w).SetReadDeadline(time.Now().Add(limit)); err != nil {
			return err
		}
		if _, err := io.ReadAll(r.Body); err != nil {
			return err
		}

		time.Sleep(limit + 2*time.Second)
		return x.create(w, r)
	})
}

func (x *exchange) writeHalves(w http.ResponseWriter, r *http.Request, first, second string) error {
	io.WriteString(w, first)
	w.(http.Flusher).Flush()
	if err := x.secondHalf(r.Context()); err != nil {
		return err
	}

	_, err := io.WriteString(w, second)
	return err
}

func download(x *exchange) http.Handler {
	return x.handle(func(w http.ResponseWriter, r *http.Request) error {
		w.Header().Set("Trailer", "Rows")
		defer w.Header().Set("Rows", "2")
		return x.writeHalves(w, r, half, half)
	})
}

func events(x *exchange) http.Handler {
	return x.handle(func(w http.ResponseWriter, r *http.Request) error {
		w.Header().Set("Content-Type", "text/event-stream")
		return x.writeHalves(w, r, "data:one\n\n", "data:two\n\n")
	})
}

// receive reads an upload. It calls between after the first half, if the second one is due.
func (x *exchange) receive(between func(http.ResponseWriter, *http.Request)) http.Handler {
	return x.handle(func(w http.ResponseWriter, r *http.Request) error {
		first := make([]byte, len(half))
		if _, err := io.ReadFull(r.Body, first); err != nil {
			return err
		}
		if x.midway() {
			between(w, r)
		}

		second, err := io.ReadAll(r.Body)
		if err == nil {
			_, err = fmt.Fprint(w, summarize(append(first, second...)), r.Trailer)
		}
		return err
	})
}

func upload(x *exchange) http.Handler { return x.receive(func(http.ResponseWriter, *http.Request) {}) }

func limitedUpload(x *exchange) http.Handler {
	return x.receive(func(w http.ResponseWriter, r *http.Request) { r.Body = http.MaxBytesReader(w, r.Body, 10) })
}

func impatientUpload(x *exchange) http.Handler {
	return x.receive(func(w http.ResponseWriter, _ *http.Request) {
		http.NewResponseController(w).SetReadDeadline(time.Now().Add(10 * time.Millisecond))
	})
}

func form(x *exchange) http.Handler {
	return x.handle(func(w http.ResponseWriter, r *http.Request) error {
		var content []byte
		file, _, err := r.FormFile("file")
		if err == nil {
			defer file.Close()
			content, err = io.ReadAll(file)
		}
		io.Copy(io.Discard, r.Body) // only then does HTTP/1 notice that a client leaves
		if err := x.work(r.Context()); err != nil {
			return err
		}

		if err != nil && !errors.Is(err, http.ErrMissingFile) && !errors.Is(err, http.ErrNotMultipart) {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return nil
		}
		_, err = fmt.Fprintf(w, "name=%s page=%s file=%s", r.PostFormValue("name"), r.FormValue("page"), content)
		return err
	})
}

type person struct {
	Name string `form:"name" binding:"required"`
}

func ginBinding(x *exchange) http.Handler {
	router := gin.Default()
	router.POST("/things/:id", func(c *gin.Context) {
		var p person
		err := errors.Join(c.ShouldBind(&p), x.work(c.Request.Context()))
		x.report(handler, c.Param("id"), c.ClientIP(), p, kind(err))
		if err != nil {
			c.AbortWithError(http.StatusConflict, err)
			return
		}
		c.JSON(http.StatusCreated, p)
	})
	return router
}

func echoBinding(x *exchange) http.Handler {
	router := echo.New()
	router.Logger.SetOutput(io.Discard)
	router.POST("/things/:id", func(c echo.Context) error {
		var p person
		err := errors.Join(c.Bind(&p), x.work(c.Request().Context()))
		x.report(handler, c.Param("id"), c.RealIP(), p, kind(err))
		if err != nil {
			return echo.ErrConflict
		}
		return c.JSON(http.StatusCreated, p)
	})
	return router
}

func ginEvents(x *exchange) http.Handler {
	router := gin.Default()
	router.GET("/things/:id", func(c *gin.Context) {
		c.SSEvent("", "one")
		c.Writer.Flush()

		err := x.secondHalf(c.Request.Context())
		x.report(handler, kind(err))
		c.Stream(func(io.Writer) bool {
			if err == nil {
				c.SSEvent("", "two")
			}
			return false
		})
	})
	return router
}
