// A line chart of latencies, with axes and the value under the pointer.
import { clock, el, name, show, span, svg } from "./dom.js";

const [width, height] = [360, 150];
const plot = { left: 54, right: width - 8, top: 8, bottom: height - 22 };
const shortest = 60_000; // time axis

/** ceiling returns the lowest of 1, 2, 4, 6, 8, 10, 20, … that is not below ms. The halves of these are round, too. */
function ceiling(ms) {
	const unit = 10 ** Math.floor(Math.log10(ms));
	return unit * [1, 2, 4, 6, 8, 10].find((factor) => unit * factor >= ms || factor === 10);
}

const pointers = new WeakMap(); // by series: the time under the pointer

/**
 * chart draws a series: its label, its samples ({at, ms}), and gap, the longest time between two samples that a line joins.
 * The axes run from begin to now, and from 0 to at least most.
 */
export function chart(series, { begin, most }) {
	const { label, samples, gap } = series;
	const end = Date.now();
	const first = Math.min(begin, end - shortest);
	const top = ceiling(most);
	const x = (at) => plot.left + (plot.right - plot.left) * (at - first) / (end - first);
	const y = (ms) => plot.bottom - (plot.bottom - plot.top) * ms / top;

	// "h0" with round ends makes a dot of a sample without neighbours.
	const line = samples.map(({ at, ms }, i) => `${i && at - samples[i - 1].at <= gap ? "L" : "M"}${x(at).toFixed(1)} ${y(ms).toFixed(1)}h0`).join("");

	function content() {
		const pointer = pointers.get(series);
		const at = pointer ?? end;
		const nearest = samples.reduce((best, sample) => (Math.abs(sample.at - at) < Math.abs(best.at - at) ? sample : best));
		const sample = Math.abs(nearest.at - at) <= (pointer ? gap / 2 : gap) ? nearest : undefined;
		return [
			el("figcaption", {}, label && name(label), pointer && el("time", {}, clock(sample?.at ?? at)), el("strong", {}, sample ? span(sample.ms) : "no data")),
			svg("svg", { viewBox: `0 0 ${width} ${height}`, role: "img", "aria-label": `The highest value is ${span(Math.max(...samples.map(({ ms }) => ms)))}` },
				[0, top / 2, top].map((ms) => [
					svg("path", { class: "grid", d: `M${plot.left} ${y(ms)}H${plot.right}` }),
					svg("text", { class: "y", x: plot.left - 6, y: y(ms) + 4 }, ms ? span(ms) : "0"),
				]),
				svg("text", { x: plot.left, y: height - 4 }, clock(first)),
				svg("text", { class: "y", x: plot.right, y: height - 4 }, clock(end)),
				svg("path", { class: "line", d: line }),
				pointer && svg("path", { class: "cursor", d: `M${x(sample?.at ?? at)} ${plot.top}V${plot.bottom}` }),
				sample && svg("circle", { cx: x(sample.at), cy: y(sample.ms), r: 3.5 })),
		];
	}

	function point({ currentTarget: figure, clientX }) {
		const box = figure.querySelector("svg").getBoundingClientRect();
		const share = ((clientX - box.left) * width / box.width - plot.left) / (plot.right - plot.left);
		pointers.set(series, first + (end - first) * Math.min(Math.max(share, 0), 1));
		show(figure, content());
	}

	function leave({ currentTarget: figure }) {
		pointers.delete(series);
		show(figure, content());
	}

	return el("figure", { onpointermove: point, onpointerdown: point, onpointerleave: leave }, content());
}
