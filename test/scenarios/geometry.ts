/** Collision detection for the labels of a picture. */

export type Point = { readonly x: number; readonly y: number };
/** The corners of a convex polygon in order, or the two ends of a line. */
export type Shape = readonly Point[];

/** An estimate for DejaVu Sans, which is wider than Arial and Helvetica. */
export function textWidth(text: string, fontSize: number): number {
  const ems = [...text].map((letter) => {
    if (/[ .,:fijlrt]/.test(letter)) return 0.36;
    return /[mwMW]/.test(letter) ? 0.98 : 0.64;
  });
  return fontSize * ems.reduce((sum, em) => sum + em, 0);
}

/** @param angle clockwise, in radians */
export function rectangleAt(centre: Point, width: number, height: number, angle: number): Shape {
  const [cos, sin] = [Math.cos(angle), Math.sin(angle)];
  const corner = (across: number, down: number): Point => ({
    x: centre.x + (across * width * cos - down * height * sin) / 2,
    y: centre.y + (across * width * sin + down * height * cos) / 2,
  });
  return [corner(-1, -1), corner(1, -1), corner(1, 1), corner(-1, 1)];
}

/** Convex shapes overlap unless the normal of some edge is a separating axis. */
export function overlaps(a: Shape, b: Shape): boolean {
  return [...normalsOf(a), ...normalsOf(b)].every((axis) => {
    const project = (shape: Shape) => shape.map(({ x, y }) => x * axis.x + y * axis.y);
    const [ofA, ofB] = [project(a), project(b)];
    return Math.min(...ofA) < Math.max(...ofB) && Math.min(...ofB) < Math.max(...ofA);
  });
}

function normalsOf(shape: Shape): Point[] {
  return shape.map(({ x, y }, i) => {
    const previous = shape.at(i - 1) as Point;
    return { x: previous.y - y, y: x - previous.x };
  });
}
