/** What the writers of SVG charts share. */

const COLORS =
  "#1b6ca8 #d1495b #edae49 #00798c #7b4b94 #2e933c #8d5524 #555555 #e07be0 #5fa8d3 #9a031e #b5c99a".split(
    " ",
  );

/** The opening tag, and the title for screen readers. */
export function svgStart(width: number, height: number, title: string, fontSize: number): string {
  return `<svg xmlns="http://www.w3.org/2000/svg" width="${width}" height="${height}" viewBox="0 0 ${width} ${height}" role="img" font-family="sans-serif" font-size="${fontSize}"><title>${escaped(title)}</title>`;
}

/** Both axes of a plot, with labels from 0 to `most` on the vertical one. */
export function axes(
  left: number,
  top: number,
  width: number,
  height: number,
  most: number,
): string[] {
  return [
    `<path d="M${left} ${top}V${top + height}H${left + width}" fill="none" stroke="#999"/>`,
    ...[0, 0.5, 1].map(
      (share) =>
        `<text x="${left - 6}" y="${round(top + height * (1 - share)) + 4}" text-anchor="end">${Math.round(share * most)}</text>`,
    ),
  ];
}

export function colorOf(index: number): string {
  return COLORS[index % COLORS.length] as string;
}

export function round(coordinate: number): number {
  return Math.round(10 * coordinate) / 10;
}

export function escaped(text: string): string {
  return text
    .replaceAll("&", "&amp;")
    .replaceAll("<", "&lt;")
    .replaceAll(">", "&gt;")
    .replaceAll('"', "&quot;");
}
