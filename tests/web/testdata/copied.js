// The script that pages copied from the overview of package live, up to kith 0.12.0.
function connect(last = "") {
	const events = new EventSource("/api/events?lastEventId=" + last);
	const on = (name, show) => events.addEventListener(name, e => { last = e.lastEventId; show(e.data); });
	on("reload", data => showOrders(JSON.parse(data)));
	on("order", data => showOrder(JSON.parse(data)));
	on("denied", () => { events.close(); showSignIn(); });
	on("heartbeat", () => {});
	events.onerror = () => {
		if (events.readyState == EventSource.CLOSED) setTimeout(connect, 2000 + 3000 * Math.random(), last);
	};
}
connect();
