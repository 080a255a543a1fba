/** Places the members of one group on a ring. The origin is its centre, and one unit is about one pixel. */

/** The largest group that is drawn with all its links and with horizontal names. */
export const SMALL_MAX = 8;

export interface Position {
  readonly x: number;
  readonly y: number;
  /** The direction from the centre, in degrees clockwise from the right. Null for the centre itself. */
  readonly angle: number | null;
}

export interface Layout {
  readonly positions: readonly Position[];
  readonly radius: number;
  readonly width: number;
  readonly height: number;
}

/** In a large group, `hasHub` puts the first member in the centre, so that its links are spokes. */
export function layoutOf(count: number, hasHub: boolean): Layout {
  const isSmall = count <= SMALL_MAX;
  const hub: Position[] = count === 1 || (hasHub && !isSmall) ? [{ x: 0, y: 0, angle: null }] : [];
  const onRing = count - hub.length;
  const ring = isSmall ? 48 + 11 * count : Math.max(70, 2.6 * onRing);
  const positions = Array.from({ length: onRing }, (_, i): Position => {
    const angle = (count === 2 ? 180 : -90) + (360 * i) / onRing;
    const radians = (angle * Math.PI) / 180;
    // A triangle is centred by its height.
    return { x: ring * Math.cos(radians), y: ring * Math.sin(radians) + (count === 3 ? ring / 4 : 0), angle };
  });
  const size = 2 * (ring + 84);
  return {
    positions: [...hub, ...positions],
    radius: isSmall ? 17 : 6,
    width: count === 1 ? 150 : isSmall ? size - 60 : size,
    height: count <= 2 ? 120 : isSmall ? (count === 3 ? 1.5 : 2) * ring + 96 : size,
  };
}
